import { rm } from "node:fs/promises";

import { afterAll, beforeAll, describe, expect, it } from "vitest";

import {
  messages,
  MiB,
  residentBytes,
  scope,
  startEngine,
  timed,
  type TestEngine,
} from "../../support/engine.js";
import { assembleText } from "../../support/guests.js";
import { componentWith } from "../../support/hostile-modules.js";
import { nestTypes } from "../../support/wasm-binary.js";

/**
 * Parsers recurse into nested types, so without a limit, a module of a few kilobytes overflows a
 * thread's stack and crashes its process.
 */
describe("engine/compile/nested-types", () => {
  let engine: TestEngine;
  beforeAll(async () => {
    engine = await startEngine();
  });
  afterAll(() => engine.close());

  const depths = [1_000, 100_000, 1_000_000];
  it.each([
    ...depths.map((depth) => ({ kind: "component" as const, depth })),
    ...depths.map((depth) => ({ kind: "instance" as const, depth })),
  ])(
    "refuses $depth nested $kind types and keeps serving",
    async ({ kind, depth }) => {
      const module = await engine.write(nestTypes(kind, depth));
      const compiled = engine.compileAttempts();
      const before = residentBytes();

      const { outcome } = await timed(engine.engine.load(module, scope()));

      expect(outcome).toMatchObject({ reason: { code: "module-invalid" } });
      expect(engine.compileAttempts()).toBe(compiled);
      expect(residentBytes() - before).toBeLessThan(100 * MiB);
      expect(messages(await engine.call("v2/hello"))).toEqual(["hello world"]);
    },
  );

  it("reports the nesting, and caches the failure", async () => {
    const module = await engine.write(nestTypes("component", 200_000));

    const first = await timed(engine.engine.load(module, scope()));
    // A second check would fail with another error.
    await rm(module.filePath);
    const again = await timed(engine.engine.load(module, scope()));

    expect(first.outcome).toMatchObject({
      reason: {
        message: expect.stringContaining("component type nesting is too deep"),
      },
    });
    expect(again.outcome).toMatchObject({ reason: { code: "module-invalid" } });
  });

  // Each type refers to the previous type. Parsing does not recurse, but walking the types does.
  const chains = [
    {
      name: "nested lists in the log function",
      make: (depth: number) =>
        componentWith(`
          (type $l0 (list u8))
          ${chain(depth, (n) => `(type $l${n + 1} (list $l${n}))`)}
          (type $last (func (param "x" $l${depth})))
          (import "log" (func $log (type $last)))`),
    },
    {
      name: "nested instances in a WASI interface",
      make: (depth: number) =>
        componentWith(`
          (type $i0 (instance))
          ${chain(depth, (n) => `(type $i${n + 1} (instance (export "x" (instance (type $i${n})))))`)}
          (import "wasi:random/random@0.2.0" (instance (type $i${depth})))`),
    },
    {
      name: "nested options in a WASI function",
      make: (depth: number) =>
        componentWith(`
          (type $interface (instance
            (type $o0 (option u8))
            ${chain(depth, (n) => `(type $o${n + 1} (option $o${n}))`)}
            (export "get-random-u64" (func (result $o${depth})))))
          (import "wasi:random/random@0.2.0" (instance (type $interface)))`),
    },
  ];
  it.each(
    chains.flatMap((row) =>
      [50, 90, 1_000, 20_000].map((depth) => ({ ...row, depth })),
    ),
  )("survives a chain of $depth $name", async ({ make, depth }) => {
    const module = await engine.write(await assembleText(make(depth)));

    const { outcome } = await timed(engine.engine.load(module, scope()));

    // The module may be accepted, because the import is never called.
    if (outcome.status === "rejected") {
      const { code } = outcome.reason as { code: string };
      expect(["module-invalid", "compile-failed"]).toContain(code);
    }
    expect(messages(await engine.call("v2/hello"))).toEqual(["hello world"]);
  });
});

function chain(depth: number, link: (index: number) => string): string {
  return Array.from({ length: depth }, (_, index) => link(index)).join("\n");
}
