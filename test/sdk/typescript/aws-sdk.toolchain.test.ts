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

    expect(output).toContain("@aws-sdk/client-new read the AWS_* variables");
    expect(output).toContain(problem);
  });
});
