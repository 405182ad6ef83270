import { cpSync } from "node:fs";

import { describe, expect, it } from "vitest";

import { project } from "../../support/harness/workspace.js";
import { templateDir } from "../../support/templates.js";
import { linkInstalled } from "../../support/typescript-example.js";

const CLIENT = "node_modules/@aws-sdk/client-new";

describe("an AWS client with an unknown layout", () => {
  it.each([
    ["settings", "a file to patch was not found"],
    ["runtimeConfig", "its settings for Node.js were not recognized"],
  ])("fails the build if it has %s.js, because %s", async (name, problem) => {
    const { dir, run } = project({
      [`${CLIENT}/package.json`]: {
        version: "3.9000.0",
        main: "dist-cjs/index.js",
        module: "dist-es/index.js",
      },
      [`${CLIENT}/dist-cjs/index.js`]: "",
      [`${CLIENT}/dist-es/index.js`]: `export * from "./${name}.browser.js";`,
      [`${CLIENT}/dist-es/${name}.browser.js`]: "export const region = 1;",
      [`${CLIENT}/dist-es/${name}.js`]: "export const region = 2;",
      "bundle.mjs": `import { bundle } from "./wasmfn/bundle.js";
        await bundle("module.mjs", "out/function.mjs", 'require("@aws-sdk/client-new");');`,
    });
    cpSync(`${templateDir("typescript")}/wasmfn`, `${dir}/wasmfn`, {
      recursive: true,
    });
    await linkInstalled(dir, ["wasmfn"]);

    const output = await run("node bundle.mjs", 1);

    expect(output).toContain("@aws-sdk/client-new read the AWS_* variables");
    expect(output).toContain(problem);
  });
});
