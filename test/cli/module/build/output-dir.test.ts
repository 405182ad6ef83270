import { join } from "node:path";

import { describe, expect, it } from "vitest";

import { runModule } from "../run-module.js";
import { project } from "../../../support/harness/workspace.js";

const SCRIPT = `# wasmfn/build.go
name=
out=\${WASMFN_OUTPUT_DIR:-out}
cp wasmfn.yaml "$out"
touch "$out/$WASMFN_MANIFEST_NAME.wasm" "$out/bundle.js"`;

const functionIn = (folder: string, name = folder, script = SCRIPT) => ({
  [`${folder}/wasmfn/wasmfn.go`]: "",
  [`${folder}/build`]: script,
  [`${folder}/wasmfn.yaml`]: { abi: 1, name },
});

function workspace() {
  const { dir, run } = project({
    ...functionIn("a"),
    ...functionIn("b"),
    ...functionIn("copy", "a"),
    ...functionIn("old", "old", "# wasmfn/build.go\nname="),
    "mine/wasmfn.yaml": "",
  });
  const env = { PATH: process.env["PATH"], XDG_CACHE_HOME: project({}).dir };
  const build = (...paths: string[]) =>
    runModule(
      ["build", "--output-dir", ...paths.map((path) => join(dir, path))],
      { env },
    );
  return { build, run };
}

describe("module build --output-dir", () => {
  it.each([
    { paths: ["a"], want: ["dist/a.wasm", "dist/wasmfn.yaml"] },
    {
      paths: ["a", "b"],
      want: [
        "dist/a/a.wasm",
        "dist/a/wasmfn.yaml",
        "dist/b/b.wasm",
        "dist/b/wasmfn.yaml",
      ],
    },
  ])(
    "builds and rebuilds $paths, and Git sees only the results",
    async ({ paths, want }) => {
      const { build, run } = workspace();
      await run("git init --quiet && git add .");

      await build("dist", ...paths);
      const { code, stderr } = await build("dist", ...paths);

      expect(code, stderr).toBe(0);
      const added = await run("git ls-files --others --exclude-standard");
      expect(added.trim().split("\n")).toEqual(want);
      await run("test ! -e a/out");
    },
  );

  it.each([
    { args: ["a", "a"], want: "is a source directory" },
    { args: ["b", "a"], want: "is a source directory" },
    { args: [".", "a", "b"], want: "is a source directory" },
    { args: ["mine", "a"], want: "would overwrite" },
    { args: ["used", "b"], want: "belongs to the module a" },
    { args: ["dist", "a", "copy"], want: "is also named a" },
    { args: ["dist", "old"], want: "can write only to out/" },
    { args: ["a/build", "a"], want: "name a writable directory" },
  ])("refuses $args: $want", async ({ args, want }) => {
    const { build } = workspace();
    await build("used", "a");

    const { code, stderr } = await build(...args);

    expect(stderr).toContain(want);
    expect(code).toBe(2);
  });
});
