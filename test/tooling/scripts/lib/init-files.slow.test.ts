import { execFileSync } from "node:child_process";
import {
  chmodSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from "node:fs";
import path from "node:path";
import { beforeEach, describe, expect, it } from "vitest";

import { copyInitFiles } from "../../../../scripts/lib/init-files.mjs";
import { tempDir } from "../../../support/harness/workspace.js";

const EXAMPLE_FILES = [
  "database-minimal/.github/module.yaml",
  "database/.github/module.yaml",
  "go-minimal/main.go",
  "go/main.go",
  "go/wasmfn/build.go",
  "python-minimal/gitignore",
  "python-minimal/pkg/gitignore",
  "python/gitignore",
  "python/pkg/gitignore",
  "rust/src/lib.rs",
  "rust/src/wasmfn.rs",
  "typescript/build",
];

let root: string;

beforeEach(() => {
  root = tempDir();
  write("examples/database/.github/module.yaml");
  write("examples/go/main.go");
  write("examples/python/.gitignore");
  write("examples/python/pkg/.gitignore");
  mkdirSync(path.join(root, "examples/typescript"));
  write("sdk/README.md");
  write("sdk/go/builder/build.go");
  write("sdk/go/test/codec_test.go");
  write("sdk/rust/guest/wasmfn.rs");
  write("sdk/rust/template/src/lib.rs");
  write("sdk/typescript/template/build");
  chmodSync(path.join(root, "sdk/typescript/template/build"), 0o700);
  write("examples/c/greeter.c");
});

describe("scripts/lib/init-files", () => {
  it("copies only files that git tracks", () => {
    git("init", "--quiet");
    git("add", "--all");
    write("examples/go/.env");
    write("examples/go/gone.go");
    git("add", "examples/go/gone.go");
    rmSync(path.join(root, "examples/go/gone.go"));

    expect(copied()).toEqual(EXAMPLE_FILES);
  });

  it("skips build output outside a git repository", () => {
    for (const dir of [
      "out",
      "node_modules",
      "target",
      ".venv",
      "build",
      "__pycache__",
    ])
      write(`sdk/rust/template/${dir}/made`);

    expect(copied()).toEqual(EXAMPLE_FILES);
  });

  it("ignores an enclosing git repository when installed as a package", () => {
    git("init", "--quiet");
    const outer = root;
    root = path.join(outer, "node_modules/function-wasm");
    for (const name of ["database", "go", "python", "typescript"])
      write(`examples/${name}/main`);
    write("sdk/rust/VERSION");

    expect(copied()).toHaveLength(9);
    root = outer;
  });

  it("preserves contents, and normalizes modes to 644 and 755", () => {
    const files = copied();

    const text = readFileSync(path.join(root, "copy/go/main.go"), "utf8");
    const modes = files.map(
      (name) => statSync(path.join(root, "copy", name)).mode & 0o777,
    );
    expect(text).toBe("examples/go/main.go");
    expect(modes).toEqual([...Array(files.length - 1).fill(0o644), 0o755]);
  });
});

function write(file: string): void {
  const target = path.join(root, file);
  mkdirSync(path.dirname(target), { recursive: true });
  writeFileSync(target, file);
}

function git(...args: string[]): void {
  execFileSync("git", args, { cwd: root });
}

function copied(): string[] {
  const to = path.join(root, "copy");
  copyInitFiles(root, to);
  return readdirSync(to, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map((entry) => path.relative(to, path.join(entry.parentPath, entry.name)))
    .sort();
}
