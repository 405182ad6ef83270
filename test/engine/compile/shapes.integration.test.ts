import { readFile } from "node:fs/promises";

import { afterAll, beforeAll, describe, expect, it } from "vitest";

import {
  artifactPaths,
  messages,
  refusal,
  scope,
  startEngine,
  timed,
  type TestEngine,
} from "../../support/engine.js";
import { assembleText, guest } from "../../support/guests.js";
import {
  componentWith,
  htmlPage,
  precompiledFile,
  wrongImportModule,
} from "../../support/hostile-modules.js";
import { nestComponents } from "../../support/wasm-binary.js";

/**
 * An unsupported module is refused at load time, with an error that states what was found and what
 * was expected.
 */
describe("engine/compile/shapes", () => {
  let engine: TestEngine;
  beforeAll(async () => {
    engine = await startEngine();
  });
  afterAll(() => engine.close());

  async function expectRefused(
    module: string | Uint8Array,
    want: readonly (string | RegExp)[],
  ): Promise<void> {
    const compiled = engine.compiles();

    const error = await refusal(engine.load(module));

    expect(error.code).toBe("module-invalid");
    expect(error.message).toMatch(/^module Path module-\d+\.wasm /);
    for (const part of want) expect(error.message).toMatch(part);
    expect(error.message.length).toBeLessThan(2_000);
    expect(engine.compiles()).toBe(compiled);
  }

  const runType = /expected a function \(i32, i32\) -> i64/;
  it.each([
    {
      name: "a module that exports nothing",
      guest: "shape/no-exports",
      want: ["wasmfn_run", runType, "no such"],
    },
    {
      name: "a module that does not export wasmfn_run",
      guest: "shape/no-run",
      want: ["wasmfn_run", runType, "no such"],
    },
    {
      name: "a module that is a WASI command",
      guest: "shape/command",
      want: ["wasmfn_run", runType, "no such"],
    },
    {
      name: "a module that exports no memory",
      guest: "shape/no-memory",
      want: [/memory.*expected.*no such/],
    },
    {
      name: "a module that does not export wasmfn_alloc",
      guest: "shape/no-alloc",
      want: [/wasmfn_alloc.*\(i32\) -> i32.*no such/],
    },
    {
      name: "a module that exports wasmfn_run as a global",
      guest: "shape/run-is-global",
      want: ["wasmfn_run", runType, "a global"],
    },
    {
      name: "a module that exports wasmfn_run as a memory",
      guest: "shape/run-is-memory",
      want: ["wasmfn_run", runType, "a memory"],
    },
    {
      name: "a module that exports wasmfn_run as a table",
      guest: "shape/run-is-table",
      want: ["wasmfn_run", runType, "a table"],
    },
    {
      name: "a module that exports wasmfn_run with the wrong signature",
      guest: "shape/run-signature",
      want: [runType, /got .*\(i32\) -> i32/],
    },
    {
      name: "a module that exports wasmfn_run without a result",
      guest: "shape/run-result",
      want: [runType, /got .*\(i32, i32\) -> \(\)/],
    },
    {
      name: "a module that exports wasmfn_alloc with the wrong signature",
      guest: "shape/alloc-signature",
      want: [/wasmfn_alloc.*got .*\(i64\) -> i32/],
    },
    {
      name: "a module that exports _initialize with a parameter",
      guest: "shape/initialize-signature",
      want: [/_initialize.*got .*\(i32\)/],
    },
    {
      name: "a module that exports memory as a function",
      guest: "shape/memory-is-function",
      want: [/memory.*got a function/],
    },
    {
      name: "a module that imports an unknown function from env",
      guest: "shape/import-env",
      want: ["env.do_evil", "wasmfn.log"],
    },
    {
      name: "a module that imports its memory",
      guest: "shape/import-memory",
      want: ["env.memory", "(memory)", "without --import-memory"],
    },
    {
      name: "a module that imports an unknown WASI function",
      guest: "shape/import-wasi-unknown",
      want: ["fd_teleport"],
    },
    {
      name: "a module that imports a WASI function as a global",
      guest: "shape/import-wasi-kind",
      want: ["clock_time_get", "(global)"],
    },
    {
      name: "a module that imports from wasi_unstable",
      guest: "shape/import-wasi-unstable",
      want: ["wasi_unstable.proc_exit"],
    },
    {
      name: "a module that imports an unknown wasmfn function",
      guest: "shape/import-wasmfn-unknown",
      want: ["wasmfn.teleport"],
    },
    {
      name: "a module that uses function subtypes",
      guest: "shape/function-subtype",
      want: [/the garbage collection proposal \(gc\) is not supported/],
    },
    {
      name: "a module that uses a typed function reference",
      guest: "shape/typed-reference",
      want: [
        /the function-references proposal is not supported, .* at offset 0x[0-9a-f]+: .* wasm-opt without -all/,
      ],
    },
    {
      name: "a component that exports nothing",
      guest: "v2/no-run",
      want: [/expected run: .*got .*without exports/],
    },
    {
      name: "a component that exports run as an instance",
      guest: "v2/run-is-instance",
      want: [/expected run: .*got/],
    },
    {
      name: "a component that exports run with the wrong signature",
      guest: "v2/run-signature",
      want: [/expected run: .*got/],
    },
    {
      name: "a component that exports its function under another name",
      guest: "v2/run-other-name",
      want: [/expected run: .*got .*handle/],
    },
    {
      name: "a component that exports run inside an interface",
      guest: "v2/run-inside-interface",
      want: [/expected run: .*got .*example:other\/handler/],
    },
    {
      name: "a component that imports an unknown interface",
      guest: "v2/import-unknown",
      want: ["evil:host/world-domination@1.0.0"],
    },
    {
      name: "a component that imports an unknown root function",
      guest: "v2/import-root-unknown",
      want: ["teleport"],
    },
    {
      name: "a component that imports an unknown WASI version",
      guest: "v2/import-wasi-version",
      want: ["wasi:clocks/monotonic-clock@0.9.0"],
    },
    {
      name: "a component that imports a core module",
      guest: "v2/import-module",
      want: ["plugin"],
    },
  ])("refuses $name, without compiling it", async ({ guest, want }) => {
    await expectRefused(guest, want);
  });

  it("accepts componentize-py's types, but provides nothing under their names", async () => {
    const load = async (definitions: string) =>
      engine.load(await assembleText(componentWith(definitions)));

    const lease = await load(`
      (import "componentize-py:init/types" (instance $types
        (type $record (record (field "count" u32))) (export "symbols" (type (eq $record)))))
      (alias export $types "symbols" (type $symbols))
      (import "symbols" (type (eq $symbols)))`);

    expect(messages(await engine.run(lease))).toEqual([]);
    await expect(load('(import "symbols" (func))')).rejects.toThrow("symbols");
  });

  const fdWrite =
    "import wasi_snapshot_preview1.fd_write: expected a function (i32, i32, i32, i32) -> i32";
  it.each([
    {
      name: "fd_write without parameters",
      imports: '(import "wasi_snapshot_preview1" "fd_write" (func))',
      want: `${fdWrite}, got a function () -> ()`,
    },
    {
      name: "fd_write with the wrong result type",
      imports:
        '(import "wasi_snapshot_preview1" "fd_write" (func (param i32 i32 i32 i32) (result i64)))',
      want: `${fdWrite}, got a function (i32, i32, i32, i32) -> i64`,
    },
    {
      name: "wasmfn.log with one parameter",
      imports: '(import "wasmfn" "log" (func (param i32)))',
      want: "import wasmfn.log: expected a function (i32, i32, i32) -> (), got a function (i32) -> ()",
    },
    {
      name: "wasmfn.http with the wrong result type",
      imports: '(import "wasmfn" "http" (func (param i32 i32) (result i32)))',
      want: "import wasmfn.http: expected a function (i32, i32) -> i64, got a function (i32, i32) -> i32",
    },
    {
      name: "a mistyped function after a valid one",
      imports: `(import "wasmfn" "log" (func (param i32 i32 i32)))
        (import "wasi_snapshot_preview1" "proc_exit" (func (param i64)))`,
      want: "import wasi_snapshot_preview1.proc_exit: expected a function (i32) -> (), got a function (i64) -> ()",
    },
    {
      name: "a function with 1,000 parameters",
      imports: `(import "wasmfn" "log" (func (param ${"i64 ".repeat(1000)})))`,
      want: `got a function (${"i64, ".repeat(15)}i64 and 984 more) -> ()`,
    },
  ])("refuses an import of $name without compiling it", async (row) => {
    const module = await assembleText(`(module
      ${row.imports}
      (memory (export "memory") 1)
      (func (export "wasmfn_alloc") (param i32) (result i32) (i32.const 1024))
      (func (export "wasmfn_run") (param i32 i32) (result i64) (i64.const 0)))`);

    await expectRefused(module, [row.want]);
  });

  // Default imports of common toolchains, and the build option that removes each.
  it.each([
    { from: "__wbindgen_placeholder__", name: "x", want: "wasm32-wasip1" },
    { from: "./greeter_bg.js", name: "__wbg_log_1", want: "wasm32-wasip1" },
    { from: "gojs", name: "runtime.wasmExit", want: "GOOS=wasip1" },
    { from: "env", name: "seed", want: "wasi-shim/asconfig.json" },
    { from: "env", name: "console.log", want: "wasi-shim/asconfig.json" },
    { from: "wasi_unstable", name: "fd_write", want: "a toolchain of today" },
  ])(
    "suggests the build option that removes an import of $name from $from",
    async ({ from, name, want }) => {
      const module = await assembleText(`(module
        (import "env" "do_evil" (func))
        (import "${from}" "${name}" (func)))`);

      await expectRefused(module, [`${from}.${name} (function)`, want]);
    },
  );

  it("refuses a mistyped import in a 20 MB module without compiling it", async () => {
    const module = await engine.write(wrongImportModule(20_000_000));
    const compiled = engine.compileAttempts();

    const { outcome } = await timed(engine.engine.load(module, scope()));

    expect(outcome).toMatchObject({
      reason: {
        code: "module-invalid",
        message: expect.stringContaining(
          `${fdWrite}, got a function () -> ()`,
        ) as string,
      },
    });
    expect(engine.compileAttempts()).toBe(compiled);
  });

  it.each([
    {
      name: "a module that imports a WASI function with the wrong signature",
      guest: "shape/import-wasi-signature",
      want: ["clock_time_get", "got a"],
    },
    {
      name: "a module that imports wasmfn.log with the wrong signature",
      guest: "shape/import-log-signature",
      want: ["wasmfn.log", "got a"],
    },
    {
      name: "a component that imports log with the wrong signature",
      guest: "v2/import-log-signature",
      want: ["import log: expected log: "],
    },
  ])("refuses $name, without compiling it", async ({ guest, want }) => {
    await expectRefused(guest, want);
  });

  // The interface name is valid but a type inside it is not, which only the linker detects.
  it("refuses a component that imports a WASI function with the wrong signature, and names the import", async () => {
    const error = await refusal(engine.call("v2/import-wasi-signature"));

    expect(error.code).toBe("module-invalid");
    expect(error.message).toContain("monotonic-clock");
  });

  it("refuses a function body that fails validation", async () => {
    const error = await refusal(engine.load("shape/invalid-body"));

    expect(error.code).toBe("module-invalid");
    expect(error.message).toMatch(/type mismatch/);
  });

  it.each([
    { name: "an empty file", bytes: Buffer.alloc(0), want: ["an empty file"] },
    { name: "8 zero bytes", bytes: Buffer.alloc(8), want: ["8 bytes"] },
    {
      name: "an HTML page",
      bytes: htmlPage(),
      want: ["HTML", "<!DOCTYPE html>"],
    },
    {
      name: "a precompiled file",
      bytes: precompiledFile(),
      want: ["precompiled"],
    },
    {
      name: "a gzip file",
      bytes: Buffer.from("1f8b0800", "hex"),
      want: ["gzip"],
    },
    {
      name: "a zip file",
      bytes: Buffer.from("PK\x03\x04"),
      want: ["a zip archive"],
    },
    {
      name: "a Git LFS pointer file",
      bytes: Buffer.from("version https://git-lfs.github.com/spec/v1\n"),
      want: ["git lfs pull"],
    },
    { name: "WAT text", bytes: Buffer.from("(module)"), want: ["WAT"] },
    {
      name: "a shell script",
      bytes: Buffer.from("#!/bin/sh\n\x1b[31m"),
      want: ["#!/bin/sh"],
    },
    {
      name: "arbitrary bytes",
      bytes: Buffer.alloc(4096, "\xf7\x03\x91"),
      want: ["4096 bytes"],
    },
    { name: "a bare magic number", bytes: Buffer.from("\0asm"), want: [] },
    {
      name: "an unknown WebAssembly version",
      bytes: Buffer.from("\0asm\x02\0\0\0"),
      want: ["version"],
    },
    {
      name: "a module with only a header",
      bytes: Buffer.from("\0asm\x01\0\0\0"),
      want: ["wasmfn_run"],
    },
  ])("refuses $name", async ({ bytes, want }) => {
    await expectRefused(bytes, want);
  });

  it("refuses one of its own compiled artifacts as a module", async () => {
    const separate = await startEngine();
    await separate.call("v1/hello");
    const [artifact] = await artifactPaths(separate.cacheDir);
    const bytes = await readFile(artifact ?? "");
    await separate.close();

    const error = await refusal(engine.load(bytes));

    expect(error.code).toBe("module-invalid");
  });

  it.each([
    ["v1/echo", "a core module"],
    ["v2/composed", "a composed component"],
    ["p2/http", "a wasi:http component"],
  ])("refuses $1 that is truncated at any point", async (name) => {
    const whole = await guest(name);
    const cuts = Array.from({ length: 24 }, (_, index) =>
      Math.floor((whole.length * (index + 1)) / 25),
    );

    for (const cut of cuts) await expectRefused(whole.subarray(0, cut), []);
  });

  it("survives a flipped byte anywhere in a module", async () => {
    const whole = await guest("v1/hello");

    for (let index = 0; index < whole.length; index++) {
      const flipped = Buffer.from(whole);
      flipped[index] = (flipped[index] ?? 0) ^ 0x55;
      const [outcome] = await Promise.allSettled([
        engine.call(flipped, { timeoutMs: 200 }),
      ]);
      if (outcome.status === "rejected") {
        expect(outcome.reason).toMatchObject({ name: "EngineError" });
      }
    }

    expect(messages(await engine.call("v1/hello"))).toEqual(["hello world"]);
  });

  it("suggests updating wasm-opt for an obsolete type encoding", async () => {
    // (type (func (param (ref 5)) (result i32))), as binaryen 108 encodes it.
    const old = Buffer.from("0061736d0100000001070160016b05017f", "hex");

    await expectRefused(old, [/invalid value type .*an old wasm-opt .* -all/]);
  });

  it("refuses 100 levels of nested components", async () => {
    const nested = nestComponents(await guest("v2/hello"), 100);

    await expectRefused(nested, [/nested components/]);
  });

  it("accepts 8 levels of nested components", async () => {
    const nested = nestComponents(await guest("v2/hello"), 8);

    expect(messages(await engine.call(nested))).toEqual(["hello world"]);
  });

  it.each([
    { name: "a 64-bit memory", guest: "shape/memory64", want: /memory64/ },
    {
      name: "multiple memories",
      guest: "shape/multi-memory",
      want: /multi-memory/,
    },
    {
      name: "shared memory",
      guest: "shape/shared-memory",
      want: /threads|shared/,
    },
    { name: "atomics", guest: "shape/atomics", want: /threads|atomic/ },
    {
      name: "relaxed SIMD",
      guest: "shape/relaxed-simd",
      want: /relaxed.simd/i,
    },
    { name: "tail calls", guest: "shape/tail-call", want: /tail.?call/ },
    { name: "exceptions", guest: "shape/exceptions", want: /exceptions/ },
    { name: "garbage collection", guest: "shape/gc", want: /gc/ },
    {
      name: "function references",
      guest: "shape/function-references",
      want: /function.references|reference type/,
    },
    {
      name: "a custom page size",
      guest: "shape/custom-page-size",
      want: /custom.page.size/,
    },
    {
      name: "wide arithmetic",
      guest: "shape/wide-arithmetic",
      want: /wide.arithmetic/,
    },
  ])(
    "refuses a module that uses $name, and names the unsupported feature",
    async ({ guest, want }) => {
      const error = await refusal(engine.load(guest));

      expect(error.code).toBe("module-invalid");
      expect(error.message).toMatch(want);
    },
  );

  it.each([
    ["shape/simd", "SIMD"],
    [
      "shape/bulk-and-reference-types",
      "bulk memory, multi-value, sign extension and saturating conversions",
    ],
  ])("accepts a module that uses $1", async (name) => {
    expect(messages(await engine.call(name))).toEqual([]);
  });
});
