import { execFile } from "node:child_process";
import { readFile } from "node:fs/promises";
import { dirname, join } from "node:path";
import { promisify } from "node:util";

import {
  componentEmbed,
  componentNew,
} from "@bytecodealliance/jco-transpile/wasm-tools";

import { goGuest } from "./go-guests.js";
import { root } from "./committed-files.js";

const run = promisify(execFile);

const PREVIEW_1 = "wasi_snapshot_preview1";

/**
 * Builds `test/guests/go-component/` as Go authors do, from Go's core module, this project's WIT
 * world and the adapter from WASI preview 1 to 0.2.
 */
export async function buildGoComponent(): Promise<Uint8Array> {
  const embedded = await componentEmbed({
    // The flag allows runtime.sbrk.
    binary: await goGuest("go-component", "-checklinkname=0"),
    witSource: await readFile(join(root, "wit/wasmfn-function.wit"), "utf8"),
    world: "function",
  });
  return await componentNew(embedded, [[PREVIEW_1, await adapter()]]);
}

/**
 * Appends an unused core module. The engine then no longer recognises `wit-component`'s layout, and
 * runs the whole component over WASI 0.2.
 */
export function withNonstandardLayout(component: Uint8Array): Uint8Array {
  const unused = Buffer.from("\x01\x08\0asm\x01\0\0\0", "latin1");
  return Buffer.concat([component, unused]);
}

/** The adapter for the engine's wasmtime version, from a dependency of its Rust tests. */
async function adapter(): Promise<Uint8Array> {
  const { stdout: rustc } = await run("rustc", ["-vV"]);
  const host = /^host: (?<triple>.+)$/m.exec(rustc)?.groups?.["triple"] ?? "";
  const { stdout } = await run(
    "cargo",
    [
      "metadata",
      "--locked",
      "--format-version=1",
      `--filter-platform=${host}`,
      `--manifest-path=${join(root, "native/Cargo.toml")}`,
    ],
    { maxBuffer: 64 * 1024 * 1024 },
  );
  const { packages } = JSON.parse(stdout) as {
    packages: { name: string; manifest_path: string }[];
  };
  const provider = packages.find(
    ({ name }) => name === "wasi-preview1-component-adapter-provider",
  );
  if (provider === undefined)
    throw new Error("cargo metadata does not list the WASI adapter");
  return await readFile(
    join(
      dirname(provider.manifest_path),
      `artefacts/${PREVIEW_1}.reactor.wasm`,
    ),
  );
}
