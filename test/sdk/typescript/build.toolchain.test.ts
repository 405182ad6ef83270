import { createServer } from "node:http";

import { describe, expect, it } from "vitest";

import { SHARED_CACHE } from "../../support/shared-cache.js";
import {
  installerFiles,
  linkInstalled,
} from "../../support/typescript-example.js";
import { listen } from "../../function/peers/replicas.js";
import { project, utf16 } from "../../support/harness/workspace.js";
import { CLI } from "../../support/harness/command.js";

describe("TypeScript build: dependencies", () => {
  const INSTALL = "cd fn && node wasmfn/install.js";
  const withTools = (files) =>
    project({
      ...installerFiles(),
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

  it.each(["package-lock.json", "pnpm-lock.yaml"])(
    "needs installed packages in a read-only project with %s",
    async (lock) => {
      const { run } = withTools({ [`fn/${lock}`]: {} });
      // Root ignores permissions.
      const node =
        process.getuid() === 0
          ? "setpriv --bounding-set=-dac_override node"
          : "node";
      const install = `cd fn; chmod a-w .; trap 'chmod u+w .' EXIT; ${node} wasmfn/install.js`;

      expect(await run(install, 1)).toContain("fn is read-only: install them");
      expect(await run(`mkdir fn/node_modules; ${install}`)).toContain(
        "uses the installed packages",
      );
    },
  );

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
      ...installerFiles(),
      "fn/wasmfn/package.json": {
        type: "module",
        dependencies: { ms: "2.0.0" },
      },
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
    ["lib", "./addon.node", "Replace outer with"],
    ["@kubernetes/client-node", "node:https", "docs/migration-recipes.md"],
  ])(
    "prints the import chain and the remedy for %s",
    async (name, imported, remedy) => {
      const { run } = await template({
        "fn/src/function.ts": 'export { compose } from "outer";',
        "node_modules/outer/index.js": `export { compose } from "${name}";`,
        [`node_modules/${name}/index.js`]: `export { request as compose } from "${imported}";`,
      });

      const output = await run("fn/build", 1);

      expect(output).toContain(
        `import chain: module.mjs -> src/function.ts -> outer -> ${name}\n`,
      );
      expect(output).toContain(remedy);
    },
  );

  it("fails on a denial that top-level code catches, unless fallbacks lists it", async () => {
    const { run, write } = await template({
      "fn/src/function.ts": `import "portable"; import "brace-expansion";
        const load = async () => await fetch("http://127.0.0.1/");
        load().catch(() => undefined);
        try { console.log(Math.random()); } catch {}
        try { crypto.randomUUID(); } catch {}
        new Promise((resolve) => setTimeout(resolve, 100)).catch(() => undefined);
        try { new Intl.Collator(); } catch {}
        try { require("not-installed"); } catch {}
        const settings = { ...process.env, startedAt: Date.now() };
        export const compose = (_, response) => ({ ...response, context: settings });`,
      "node_modules/brace-expansion/index.js":
        "globalThis.slash = Math.random();",
      "node_modules/portable/index.js": `try { exports.fs = require("fs"); } catch {}
        try { exports.seed = Math.random(); } catch {}`,
    });

    const output = await run("fn/build", 1);

    expect(output.trim().split("\n")).toEqual(
      [
        /^note: node_modules\/portable\/index\.js:1: portable uses "fs"/u,
        /^note: .* strict mode .*: portable$/u,
        /^warning: src\/function\.ts:9: .* all of process\.env/u,
        /^note: src\/function\.ts:9: .* time of the build/u,
        /^note: node_modules\/portable\/index\.js:2: .*Math\.random/u,
        /^src\/function\.ts:2: fetch\(\) .* add "http" to fallbacks/u,
        /^src\/function\.ts:4: Math\.random\(\) .* add "apis" to fallbacks/u,
        /^src\/function\.ts:5: crypto\.randomUUID\(\)/u,
        /^src\/function\.ts:7: a module has no Intl/u,
        /^src\/function\.ts:6: setTimeout\(\)/u,
      ].map((line) => expect.stringMatching(line)),
    );

    write({
      "fn/wasmfn.yaml":
        '\ufefffallbacks: # optional\r\n  - "http"\r\n  - apis\r\nabi: 2\r\nname: fn\r\n',
    });
    await run(`fn/build && ${CLI} module run fn/out/fn.wasm`);
    expect(
      await run(`${CLI} module run fn/out/fn.wasm --env TEAM=a`, 1),
    ).toContain("did not see TEAM");
  });

  it("notes code that differs without an error, and refuses the variables of the server's schema", async () => {
    const { run } = await template({
      "fn/wasmfn.yaml": "abi: 2\nname: fn\nfallbacks: [files]\n",
      "fn/src/function.ts": `export async function compose(_, response) {
          await import("node:fs").catch(() => undefined);
          console.log(process.platform, process.argv, process.env.NODE_ENV);
          console.log({ redirect: "manual" }, env["TEAM"], env["zone"], region(env));
          return response;
        }
        import { env } from "node:process";
        const region = (variables) => variables["REGION"];
        // The server passes TIER.
        export function configure() {}`,
      "fn/src/main.ts": `import { compose, configure } from "./function.ts";
        configure(parse(process.env, { TIER: String }));
        serve(compose);`,
    });

    const output = await run("fn/build");

    expect(output.match(/^note: .*/gmu)).toEqual(
      [
        "src/function.ts:3: process.platform is undefined",
        "src/function.ts:3: NODE_ENV",
        "src/function.ts:3: process.argv",
        "src/function.ts:4: a module applies redirect only as an option of fetch",
      ].map((text) => expect.stringContaining(text)),
    );
    expect(
      await run(`${CLI} module run fn/out/fn.wasm --env TIER=prod`, 1),
    ).toContain("only the gRPC server reads TIER (src/main.ts:2)");
    await run(
      `${CLI} module run fn/out/fn.wasm --env TEAM=a --env zone=b --env REGION=c`,
    );
  });

  it("refuses hidden and ignored settings, but not generated or tracked files", async () => {
    const local = [
      ".env",
      ".private/key.json",
      "lib/config.local.ts",
      "laptop.json",
      "linked.txt",
      "stages/mine.json",
      "../shared/.token.json",
    ];
    const ordinary = [
      ".tracked.json",
      "gen/schema.json",
      "src/laptop.json",
      "stages/prod.json",
      "version.ts",
    ];
    const { run } = await template({
      ...Object.fromEntries(
        [...local, ...ordinary].map((file) => [`fn/${file}`, '"hunter2"']),
      ),
      ".gitignore": "\ufeff*.local.*\r\n# Generated\r\ngen/\r\nversion.ts\r\n",
      "fn/.gitignore": "stages/*\n!stages/prod.json\nlinked.txt\n",
      "fn/.dockerignore": "./laptop.json\n",
      "shared/index.js": 'import "./.token.json";',
      "fn/src/function.ts": `import dotenv from "../.env" with { type: "text" };
        import "../.private/key.json";
        import "../lib/config.local.ts";
        import "../laptop.json";
        import "./link.txt";
        import "../../shared/index.js";
        ${ordinary.map((file) => `import "../${file}";`).join("")}
        export const compose = (stage) => [dotenv, require("../stages/" + stage + ".json")];`,
    });
    await run(
      "ln -s ../linked.txt fn/src/link.txt && git init -q && git add fn/.tracked.json",
    );

    const output = await run("fn/build", 1);

    expect(output.match(/(?<= imports )[^,]+/gu).sort()).toEqual(local.sort());
    expect(output).toContain("note: the module includes version.ts");
    expect(output).not.toContain("hunter2");
  });

  it.each(["src/function.ts", "package.json"])(
    "names a UTF-16 %s",
    async (file) => {
      const { run } = await template({ [`fn/${file}`]: utf16("{}\n") });

      expect(await run("fn/build", 1)).toContain(`${file} is UTF-16`);
    },
  );
});
