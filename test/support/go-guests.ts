/** Builds the Go modules of `test/guests/` that need no SDK, each once per run. */
import { execFile } from "node:child_process";
import { cp, writeFile } from "node:fs/promises";
import { dirname, join } from "node:path";
import { promisify } from "node:util";

import { root, textOf } from "./committed-files.js";
import { builtOnce } from "./built-once.js";

const GUESTS = join(root, "test/guests");

/** @param linkerFlags for example `-X main.version=2` */
export async function goGuest(name: string, linkerFlags = ""): Promise<Buffer> {
  return await builtOnce(`${name} ${linkerFlags}`, (file) =>
    build(join(GUESTS, name), linkerFlags, file),
  );
}

/** `go-lifecycle`, with the adapter's optional exports. */
export async function lifecycleGuest(behaviour: string): Promise<Buffer> {
  return await builtOnce(`go-lifecycle ${behaviour}`, async (file) => {
    const dir = dirname(file);
    await cp(join(GUESTS, "go-lifecycle"), dir, { recursive: true });
    for (const name of ["lifecycle_wasip1.go", "grants_wasip1.go"]) {
      const source = textOf(`sdk/go/guest/${name}`);
      await writeFile(
        join(dir, name),
        source.replace("package wasmfn", "package main"),
      );
    }
    await build(dir, `-X main.habit=${behaviour}`, file);
  });
}

function build(cwd: string, linkerFlags: string, file: string) {
  return promisify(execFile)(
    "go",
    [
      "build",
      "-buildmode=c-shared",
      "-trimpath",
      `-ldflags=-s -w ${linkerFlags}`,
      "-o",
      file,
    ],
    { cwd, env: { ...process.env, GOOS: "wasip1", GOARCH: "wasm" } },
  );
}
