import { cpSync } from "node:fs";

import { describe, expect, it } from "vitest";

import { project } from "../../support/harness/workspace.js";
import { templateDir } from "../../support/templates.js";
import { linkInstalled } from "../../support/typescript-example.js";

const CLIENT = "node_modules/@aws-sdk/client-new";
const PARSER = "node_modules/@aws-sdk/xml-builder/dist-es/xml-parser";

/** Creates a project whose `bundle.mjs` bundles the source. */
async function projectWith(source: string, files: object) {
  const { dir, run } = project({
    ...files,
    "bundle.mjs": `import { bundle } from "./wasmfn/bundle.js";
      await bundle("module.mjs", "out/function.mjs", ${JSON.stringify(source)});`,
  });
  cpSync(`${templateDir("typescript")}/wasmfn`, `${dir}/wasmfn`, {
    recursive: true,
  });
  await linkInstalled(dir, ["wasmfn"]);
  return run;
}

describe("an AWS SDK release that parses XML with the DOM", () => {
  it("gets its parser for Node.js", async () => {
    const run = await projectWith(`import "./${PARSER}.browser.js";`, {
      [`${PARSER}.browser.js`]: "new DOMParser();",
      [`${PARSER}.js`]: "new PortableParser();",
    });

    const code = await run("node bundle.mjs && cat out/function.mjs");

    expect(code).toContain("new PortableParser");
  });
});

describe("an AWS package that is not a client", () => {
  it("keeps its browser configuration", async () => {
    const file =
      "node_modules/@aws-sdk/lib-storage/dist-es/runtimeConfig.browser.js";
    const run = await projectWith(`import "./${file}";`, {
      [file]: 'console.log("unpatched");',
    });

    expect(await run("node bundle.mjs && cat out/function.mjs")).toContain(
      '"unpatched"',
    );
  });
});

describe("an AWS client that is older than the patches", () => {
  it("still builds, with a warning", async () => {
    const run = await projectWith('import "@aws-sdk/client-new";', {
      [`${CLIENT}/package.json`]: { module: "dist/es/index.js" },
      [`${CLIENT}/dist/es/index.js`]: "",
    });

    expect(await run("node bundle.mjs")).toMatch(
      /^warning: .*client-new ignores the AWS_\* variables.*3\.245/u,
    );
  });
});

describe("an AWS client with an unknown layout", () => {
  it.each([
    ["settings", "a file to patch was not found"],
    ["runtimeConfig", "its settings for Node.js were not recognized"],
  ])("fails the build if it has %s.js, because %s", async (name, problem) => {
    const run = await projectWith('require("@aws-sdk/client-new");', {
      [`${CLIENT}/package.json`]: {
        version: "3.9000.0",
        main: "dist-cjs/index.js",
        module: "dist-es/index.js",
      },
      [`${CLIENT}/dist-cjs/index.js`]: "",
      [`${CLIENT}/dist-es/index.js`]: `export * from "./${name}.browser.js";`,
      [`${CLIENT}/dist-es/${name}.browser.js`]: "export const region = 1;",
      [`${CLIENT}/dist-es/${name}.js`]: "export const region = 2;",
    });

    const output = await run("node bundle.mjs", 1);

    expect(output).toContain(
      "cannot patch this version of @aws-sdk/client-new",
    );
    expect(output).toContain(problem);
  });

  it("advises importing the package by name instead of its dist-cjs folder", async () => {
    const run = await projectWith('require("@aws-sdk/client-new/dist-cjs");', {
      [`${CLIENT}/package.json`]: { version: "3.400.0" },
      [`${CLIENT}/dist-cjs/index.js`]: "exports.region = 1;",
    });

    expect(await run("node bundle.mjs", 1)).toContain(
      "import the package by its name",
    );
  });
});

describe("an AWS SDK release that renames a file whose patch provides a denial", () => {
  it("fails the build for each credential provider", async () => {
    const names = ["s", "-node", "-web-identity", "-http", "-ini", "-sso"].map(
      (suffix) => `@aws-sdk/credential-provider${suffix}`,
    );
    const files = names.flatMap((name) => [
      [`node_modules/${name}/package.json`, { module: "dist-es/renamed.js" }],
      [`node_modules/${name}/dist-es/renamed.js`, "export const from = 1;"],
    ]);
    const run = await projectWith(
      names.map((name) => `import "${name}";`).join(""),
      Object.fromEntries(files),
    );

    const output = await run("node bundle.mjs", 1);

    for (const name of names)
      expect(output).toContain(`cannot patch this version of ${name} (`);
  });

  it("fails the build for a response body", async () => {
    const core = "node_modules/@smithy/core/dist-es";
    const run = await projectWith('import "@aws-sdk/client-new";', {
      [`${CLIENT}/package.json`]: {
        version: "3.400.0",
        module: "dist-es/runtimeConfig.browser.js",
      },
      [`${CLIENT}/dist-es/runtimeConfig.browser.js`]: `export const getRuntimeConfig = () => ({ sdkStreamMixin });
        import { sdkStreamMixin } from "@smithy/core/dist-es";`,
      [`${CLIENT}/dist-es/runtimeConfig.js`]: `import { NODE_REGION } from "./region.js";
        config?.region ?? loadNodeConfig(NODE_REGION);`,
      [`${CLIENT}/dist-es/region.js`]: "export const NODE_REGION = {};",
      [`${core}/index.js`]: `export * from "./service-error-classification.js";
        export * from "./sdk-stream-mixin.browser.js";`,
      [`${core}/service-error-classification.js`]:
        "export const isTransientError = () => false;",
      [`${core}/sdk-stream-mixin.browser.js`]:
        "export const sdkStreamMixin = (stream) => stream;",
    });
    await run("node bundle.mjs");

    await run(
      `cd ${core} && mv sdk-stream-mixin.browser.js body.browser.js && sed -i.old s/sdk-stream-mixin/body/ index.js`,
    );

    expect(await run("node bundle.mjs", 1)).toContain(
      "a file to patch was not found",
    );
  });
});
