import { createServer } from "node:http";

import { describe, expect, it } from "vitest";

import { root } from "../../repo/committed-files.js";
import { CLI, project, utf16 } from "../../support/project.js";
import { SHARED_CACHE } from "../../support/shared-cache.js";
import { linkInstalled } from "../../support/typescript-example.js";
import { listen } from "../peers/replicas.js";

describe("TypeScript build: dependencies", () => {
  const INSTALL = `cd fn && node "${root}/examples/typescript/wasmfn/install.js"`;
  const withTools = (files) =>
    project({
      "fn/wasmfn/node_modules/installed": "",
      "fn/package.json": {},
      ...files,
    });

  it.each(["package-lock.json", "npm-shrinkwrap.json"])(
    "follows a workspace's %s",
    async (lock) => {
      const { run } = withTools({
        "package.json": { workspaces: ["fn"] },
        "fn/package.json": { name: "fn", devDependencies: { ms: "^2.0.0" } },
      });
      await run(
        `npm install --package-lock-only --no-audit -w fn ms@2.0.0 && mv package-lock.json saved && cp saved ${lock}`,
      );

      await run(`export NODE_ENV=production; ${INSTALL}`);

      expect(
        await run(
          `cmp saved ${lock} && cd fn && node -p 'require("ms/package.json").version'`,
        ),
      ).toBe("2.0.0\n");
    },
  );

  it("says that a project without a lock file gets the newest versions", async () => {
    expect(await withTools({}).run(INSTALL)).toContain("has no lock file");
  });

  it("uses the declared package manager, and names the lock file that it ignores", async () => {
    const { run } = withTools({
      "fn/package.json": { packageManager: "bun@1.2.0" },
      "fn/package-lock.json": {},
      "bin/bun": '#!/bin/sh\necho bun "$@"',
    });

    expect(
      await run(`chmod +x bin/bun; PATH=$PWD/bin:$PATH; ${INSTALL}`),
    ).toMatch(/ignoring package-lock\.json.*\nbun install --frozen-lockfile/u);
  });

  it("takes the build tools from the project's registry", async () => {
    const requests = [];
    const authority = await listen(
      createServer(({ headers, url }, response) => {
        requests.push(`${url} ${headers.authorization}`);
        response.writeHead(404).end();
      }),
    );
    const { run } = project({
      "fn/package.json": {},
      "fn/.npmrc": `registry=http://${authority}/\n//${authority}/:_authToken=hunter2\n`,
      "fn/wasmfn/package.json": { dependencies: { ms: "2.0.0" } },
    });

    // `npm run` exports its own settings, which would override the project's.
    await run(`unset \${!npm_config_*} \${!NPM_CONFIG_*}; ${INSTALL}`, 1);

    expect(requests).toContain("/ms Bearer hunter2");
  });
});

describe("TypeScript build: diagnostics", () => {
  async function template(files) {
    const created = project({}, SHARED_CACHE);
    await created.run(`${CLI} module init fn --lang typescript`);
    await linkInstalled(`${created.dir}/fn`);
    created.write(files);
    return created;
  }

  it("prints stack frames on separate lines, with the source file and line", async () => {
    const { run } = await template({
      "fn/src/function.ts":
        '\ufeffimport { fail } from "./fail.ts";\nexport function compose() {\n  console.log("a");\n  fail();\n}',
      "fn/src/fail.ts":
        'type Unused = 1;\n\nexport function fail() {\n  console.log("b");\n  throw new Error("boom");\n}',
    });
    // As in a clone on Windows.
    await run(
      String.raw`find fn -type f ! -name build ! -name package-lock.json -exec perl -pi -e 's/\n/\r\n/' {} + && fn/build`,
    );

    const output = await run(`${CLI} module run fn/out/fn.wasm`, 1);

    expect(output).toMatch(
      /fail\d*@src\/fail\.ts:5\nmodule run: +compose@src\/function\.ts:4\n/u,
    );
    expect(output).not.toContain("\\u{a}");
  });

  it.each([
    ["lib", "Replace outer with"],
    ["@kubernetes/client-node", "with Requirements"],
  ])("prints the import chain and the remedy for %s", async (name, remedy) => {
    const { run } = await template({
      "fn/src/function.ts": 'export { compose } from "outer";',
      "node_modules/outer/index.js": `export { compose } from "${name}";`,
      [`node_modules/${name}/index.js`]:
        'export { readFile as compose } from "node:fs";',
    });

    const output = await run("fn/build", 1);

    expect(output).toContain(
      `import chain: module.mjs -> src/function.ts -> outer -> ${name}\n`,
    );
    expect(output).toContain(remedy);
  });

  it.each(["src/function.ts", "package.json"])(
    "names a UTF-16 %s",
    async (file) => {
      const { run } = await template({ [`fn/${file}`]: utf16("{}\n") });

      expect(await run("fn/build", 1)).toContain(`${file} is UTF-16`);
    },
  );
});
