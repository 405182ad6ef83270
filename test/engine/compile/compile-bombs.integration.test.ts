import { setTimeout as delay } from "node:timers/promises";
import { rm } from "node:fs/promises";

import { afterAll, beforeAll, describe, expect, it } from "vitest";

import {
  messages,
  MiB,
  residentBytes,
  startEngine,
  tenantScope,
  timed,
  type TestEngine,
} from "../../support/engine.js";
import {
  compileBomb,
  hugeFunction,
  largeCustomSection,
  longExportName,
  manyDataSegments,
  manyFunctions,
  manyLocals,
  nestedBlocks,
} from "../../support/hostile-modules.js";
import { returnMemory } from "../../../src/engine/process.js";

/** Modules that are disproportionately expensive to parse or compile. */
describe("engine/compile/compile-bombs", () => {
  let engine: TestEngine;
  beforeAll(async () => {
    engine = await startEngine();
  });
  afterAll(() => engine.close());

  it("kills a compile that exceeds its limits, caches the failure, and serves other modules meanwhile", async () => {
    const module = await engine.write(compileBomb(6_000, 6_000));
    expect(module.sizeBytes).toBeLessThan(MiB);
    const good = await engine.load("v1/hello");
    const before = residentBytes();
    const attempts = engine.compileAttempts();

    const bomb = timed(engine.engine.load(module, tenantScope("team-a")));
    const concurrent = await timed(engine.run(good));
    expect(engine.compileAttempts()).toBe(attempts);
    const { outcome } = await bomb;

    expect(concurrent.outcome.status).toBe("fulfilled");
    expect(outcome).toMatchObject({ reason: { code: "compile-failed" } });
    const { message } = (outcome as PromiseRejectedResult).reason as Error;
    expect(message).toContain(module.description);
    expect(message).toMatch(/CPU|memory|MiB| s\b/);
    expect(residentBytes() - before).toBeLessThan(100 * MiB);

    const again = await timed(
      engine.engine.load(module, tenantScope("team-a")),
    );
    expect(again.outcome).toMatchObject({ reason: { code: "compile-failed" } });
    expect(engine.compileAttempts()).toBe(attempts + 1);
    good.release();
  });

  it.each([
    { name: "1,000,000 functions", make: () => manyFunctions(1_000_000) },
    { name: "50,001 locals", make: () => manyLocals(50_001) },
    { name: "150,000 data segments", make: () => manyDataSegments(150_000) },
    { name: "an export name of 10 MB", make: () => longExportName(10_000_000) },
    { name: "one function of 7 MB", make: () => hugeFunction(7_000_000) },
  ])("refuses a module with $name without compiling it", async ({ make }) => {
    const module = await engine.write(make());
    const compiled = engine.compileAttempts();

    const { outcome } = await timed(
      engine.engine.load(module, tenantScope("team-a")),
    );

    expect(outcome).toMatchObject({ reason: { code: "module-invalid" } });
    expect(engine.compileAttempts()).toBe(compiled);
  });

  it("compiles a function with 50,000 locals", async () => {
    expect(await engine.load(manyLocals(50_000))).toMatchObject({ abi: 1 });
  });

  // These modules may or may not compile. Either way, the compile must finish in bounded time and
  // run only once.
  it.each([
    { name: "15,000 nested blocks", make: () => nestedBlocks(15_000) },
    { name: "500,000 nested blocks", make: () => nestedBlocks(500_000) },
    { name: "100,000 data segments", make: () => manyDataSegments(100_000) },
    {
      name: "50,000 locals that stay live across 300 loops",
      make: () => compileBomb(50_000, 300),
    },
    { name: "one function of 1 MB", make: () => hugeFunction(1_000_000) },
  ])(
    "finishes the compile of a module with $name, and caches the outcome",
    async ({ make }) => {
      const module = await engine.write(make());

      const first = await timed(
        engine.engine.load(module, tenantScope("team-a")),
      );
      // A second check or compile would fail with another error.
      await rm(module.filePath);
      const second = await timed(
        engine.engine.load(module, tenantScope("team-a")),
      );

      expect(second.outcome.status).toBe(first.outcome.status);
      if (first.outcome.status === "rejected") {
        const { code } = first.outcome.reason as { code: string };
        expect(["module-invalid", "compile-failed"]).toContain(code);
        expect(second.outcome).toMatchObject({ reason: { code } });
      }
      expect(messages(await engine.call("v1/hello"))).toEqual(["hello world"]);
    },
  );

  it("loads a module with a 100 MB custom section within a memory bound", async () => {
    const module = await engine.write(largeCustomSection(100_000_000));
    // Otherwise the garbage of writing the module would hide a growth.
    returnMemory();
    await delay(1_000);
    const before = residentBytes();

    const { outcome } = await timed(
      engine.engine.load(module, tenantScope("team-a")),
    );

    expect(outcome.status).toBe("fulfilled");
    // Allows for one copy of the bytes during the check.
    expect(residentBytes() - before).toBeLessThan(200 * MiB);
  });
});
