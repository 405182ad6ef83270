import { readFileSync } from "node:fs";
import { join } from "node:path";

import { describe, expect, it } from "vitest";

import LANGUAGES from "../../../../src/cli/module/init/languages.json" with { type: "json" };
import { textOf } from "../../../support/committed-files.js";
import { runModule } from "../run-module.js";
import { project } from "../../../support/harness/workspace.js";

/** The part of a build script that sets `$name`. The rest needs a toolchain. */
const NAMING = /^name=.*\n.*\n/mu;
const PRINT_NAME = `bash -euo pipefail -c '. ./naming; echo "$name"'`;

const namingOf = (language: string) =>
  NAMING.exec(textOf(`sdk/${language}/template/build`))[0];

const SCRIPTS = {
  naming: namingOf("go"),
  "wasmfn/manifest.sh": textOf("sdk/shared/manifest.sh"),
};

/** Converts a function in the folder `derived`, and returns the name that its script uses. */
async function converted(manifest: string) {
  const { dir, run, write } = project({
    "derived/requirements.txt": "",
    "derived/main.py": "def compose(req, rsp):\n    pass\n",
    "derived/wasmfn.yaml": manifest,
  });
  const init = await runModule(["init", join(dir, "derived")]);
  const script = readFileSync(join(dir, "derived/build"), "utf8");
  write({ "derived/naming": NAMING.exec(script)[0] });
  return { init, name: await run(`cd derived; ${PRINT_NAME}`) };
}

describe("the name of a template's output file", () => {
  it.each(LANGUAGES)("is read in %s as in every language", (language) => {
    expect(namingOf(language).replace("src/", "")).toBe(namingOf("go"));
    expect(textOf(`sdk/${language}/template/build`)).toContain(
      '"$out/$name.wasm"',
    );
  });

  it.each([
    "abi: 2\nname: net-1",
    'name: "net-1"\n',
    "name:\t'net-1'  # it's \"mine\"\n",
    "\uFEFFname: net-1 \r\nabi: 2\r\n",
    '---\r\n# name: old\r\nname: "net-1" # é\r\n',
    "requires:\n  env:\n    - name: A\n      name: b\nname: net-1\n",
  ])("is that of the manifest %j", async (manifest) => {
    const { init, name } = await converted(manifest);

    expect(name).toBe("net-1\n");
    expect(init.stdout).toContain("module run out/net-1.wasm\n");
    expect(init.stderr).not.toContain("warning");
  });

  it.each([
    '{"abi": 2, "name": "net-1"}',
    "{\nname: net-1\n}",
    "  name: net-1\n",
    "name: >-\n  net-1\n",
  ])("is set in the script, which cannot read it from %j", async (manifest) => {
    const { init, name } = await converted(manifest);
    const { run } = project({ ...SCRIPTS, "wasmfn.yaml": manifest });

    expect(name).toBe("net-1\n");
    expect(init.stderr).toContain("warning: build writes out/net-1.wasm");
    expect(await run(PRINT_NAME, 1)).toContain("cannot read name");
  });

  describe.each([
    "abi: 2\n",
    "name: ../up\n",
    "name: $(touch ran)\n",
    'name: "a # b"\n',
    "name: a#b\n",
    "name: two\n  lines\n",
    "name: one\nname: two\n",
  ])("with the manifest %j", (manifest) => {
    it("fails the build with one error", async () => {
      const { run } = project({
        ...SCRIPTS,
        "wasmfn.yaml": manifest,
      });

      expect(await run(PRINT_NAME, 1)).toMatch(/^wasmfn\.yaml: .*name.*\n$/u);
      expect(await run("ls")).toBe("naming\nwasmfn\nwasmfn.yaml\n");
    });

    it("is derived from the project in a conversion", async () => {
      const { init, name } = await converted(manifest);

      expect(name).toBe("derived\n");
      expect(init.stderr).toContain("warning: build writes out/derived.wasm");
    });
  });

  it("fails the build with one error without a manifest", async () => {
    const { run } = project({ ...SCRIPTS });

    expect(await run(PRINT_NAME, 1)).toMatch(/^wasmfn\.yaml: .*name.*\n$/u);
  });
});
