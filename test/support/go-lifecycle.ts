/** Builds `test/guests/go-lifecycle`: the Go template's optional exports, without the SDK. */
import { execFile } from "node:child_process";
import { cp, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { promisify } from "node:util";

import { root, textOf } from "../repo/committed-files.js";

export async function copyLifecycleGuest(dir: string): Promise<void> {
  await cp(join(root, "test/guests/go-lifecycle"), dir, { recursive: true });
  for (const file of ["lifecycle_wasip1.go", "grants_wasip1.go"]) {
    const source = textOf(`sdk/go/guest/${file}`);
    await writeFile(
      join(dir, file),
      source.replace("package wasmfn", "package main"),
    );
  }
}

/** Builds the copy in `dir`, and returns the path of `<behaviour>.wasm` there. */
export async function buildLifecycleGuest(
  dir: string,
  behaviour: string,
): Promise<string> {
  const file = join(dir, `${behaviour}.wasm`);
  await promisify(execFile)(
    "go",
    [
      "build",
      "-buildmode=c-shared",
      "-trimpath",
      `-ldflags=-s -w -X main.habit=${behaviour}`,
      "-o",
      file,
      ".",
    ],
    { cwd: dir, env: { ...process.env, GOOS: "wasip1", GOARCH: "wasm" } },
  );
  return file;
}
