import { readFileSync } from "node:fs";
import { rm, stat, symlink, writeFile } from "node:fs/promises";

import { afterEach, beforeEach, describe, expect, it } from "vitest";

import { children, pauseCompiler } from "../../support/compiler-process.js";
import {
  artifactPaths,
  HOUR_MS,
  messages,
  refusal,
  scope,
  startEngine,
  timed,
  type TestEngine,
} from "../../support/engine.js";
import { guest } from "../../support/guests.js";
import { slowModule, wrongShapeModule } from "../../support/hostile-modules.js";

const MB = 1_000_000;

/** The number of this process's memory mappings of files in `dir`. */
function mappedFrom(dir: string): number {
  const maps = readFileSync("/proc/self/maps", "utf8").split("\n");
  return maps.filter((line) => line.includes(dir)).length;
}

describe("engine/load", () => {
  let engine: TestEngine;
  beforeEach(async () => {
    engine = await startEngine();
  });
  afterEach(() => engine.close());

  it("compiles a module once for concurrent and later loads", async () => {
    const module = await engine.write(slowModule(0.5 * MB));

    const leases = await Promise.all(
      Array.from({ length: 20 }, () => engine.engine.load(module, scope())),
    );
    const later = await engine.engine.load(module, scope());

    expect(engine.compiles()).toBe(1);
    expect(new Set(leases.map(({ digest }) => digest)).size).toBe(1);
    for (const lease of [...leases, later]) lease.release();
  });

  it("loads from memory after the module file and its artifact are deleted", async () => {
    const module = await engine.write(slowModule(0.5 * MB));
    const lease = await engine.engine.load(module, scope());
    await rm(module.filePath);
    for (const artifact of await artifactPaths(engine.cacheDir))
      await rm(artifact);

    const again = await engine.engine.load(module, scope());

    expect(engine.compileAttempts()).toBe(1);
    again.release();
    lease.release();
  });

  it("describes each lease with the module name that its caller used", async () => {
    const bytes = await guest("v1/hello");
    const first = await engine.write(bytes);
    const second = await engine.write(bytes);

    const leases = [
      await engine.engine.load(first, scope()),
      await engine.engine.load(second, scope()),
    ];

    expect(leases.map(({ description }) => description)).toEqual([
      first.description,
      second.description,
    ]);
    expect(engine.compiles()).toBe(1);
    for (const lease of leases) lease.release();
  });

  it("fails with still-compiling at the deadline and continues the compile", async () => {
    const module = await engine.write(slowModule(1 * MB));
    const loading = timed(engine.engine.load(module, scope(200)));
    const compiler = await pauseCompiler();

    const { outcome } = await loading;
    process.kill(compiler, "SIGCONT");

    expect(outcome).toMatchObject({ reason: { code: "still-compiling" } });
    expect(String((outcome as PromiseRejectedResult).reason)).toContain(
      module.description,
    );
    const lease = await engine.engine.load(module, scope());
    expect(messages(await engine.run(lease))).toEqual([]);
    expect(engine.compiles()).toBe(1);
    lease.release();
  });

  it("fails a cancelled caller immediately and continues the compile", async () => {
    const module = await engine.write(slowModule(1 * MB));
    const caller = new AbortController();
    const loading = timed(
      engine.engine.load(module, scope(Infinity, caller.signal)),
    );
    const compiler = await pauseCompiler();

    caller.abort();

    const { outcome } = await loading;
    expect(outcome).toMatchObject({ reason: { code: "run-cancelled" } });
    process.kill(compiler, "SIGCONT");
    const lease = await engine.engine.load(module, scope());
    expect(engine.compiles()).toBe(1);
    lease.release();
  });

  it("does not let a small module wait behind a large one", async () => {
    void timed(engine.load(slowModule(4 * MB)));
    await pauseCompiler();

    const small = await timed(engine.load(slowModule(200_000, 1)));

    expect(small.outcome.status).toBe("fulfilled");
    expect(engine.compileAttempts()).toBe(1);
  });

  it("refuses a 20 MB module with the wrong exports without compiling it, and caches the failure", async () => {
    const module = await engine.write(wrongShapeModule(20 * MB));

    const { outcome } = await timed(engine.engine.load(module, scope()));

    expect(outcome).toMatchObject({ reason: { code: "module-invalid" } });
    expect(engine.compileAttempts()).toBe(0);
    // A second check would fail with another error.
    await rm(module.filePath);
    const again = await timed(engine.engine.load(module, scope()));
    expect(again.outcome).toMatchObject({ reason: { code: "module-invalid" } });
  });

  it("reports an invalid module under the name that each caller used", async () => {
    const bytes = await guest("shape/no-run");
    const first = await engine.write(bytes);
    const second = await engine.write(bytes);

    const errors = [
      await refusal(engine.engine.load(first, scope())),
      await refusal(engine.engine.load(second, scope())),
    ];

    expect(errors[0]?.message).toContain(first.description);
    expect(errors[1]?.message).toContain(second.description);
  });

  it.each([
    { name: "has different bytes of the same length", change: flipLastByte },
    {
      name: "has grown",
      change: (bytes: Buffer) => Buffer.concat([bytes, bytes]),
    },
    { name: "is empty", change: () => Buffer.alloc(0) },
  ])("fails with module-changed when the file $name", async ({ change }) => {
    const module = await engine.write(await guest("v1/hello"));
    await writeFile(module.filePath, change(readFileSync(module.filePath)));

    const error = await refusal(engine.engine.load(module, scope()));

    expect(error.code).toBe("module-changed");
    expect(error.message).toContain(module.description);
    expect(engine.compiles()).toBe(0);
  });

  it("loads a changed file once its content is restored", async () => {
    const bytes = await guest("v1/hello");
    const module = await engine.write(bytes);
    await writeFile(module.filePath, flipLastByte(Buffer.from(bytes)));
    await refusal(engine.engine.load(module, scope()));

    await writeFile(module.filePath, bytes);
    const lease = await engine.engine.load(module, scope());

    expect(messages(await engine.run(lease))).toEqual(["hello world"]);
    lease.release();
  });

  it("fails when the module file was deleted", async () => {
    const module = await engine.write(await guest("v1/hello"));
    await rm(module.filePath);

    const error = await refusal(engine.engine.load(module, scope()));

    expect(["load-failed", "module-changed"]).toContain(error.code);
    expect(error.message).toContain(module.description);
  });

  it("does not follow a symlink that replaced the module file", async () => {
    const module = await engine.write(await guest("v1/hello"));
    const target = `${module.filePath}.elsewhere`;
    await writeFile(target, readFileSync(module.filePath));
    await rm(module.filePath);
    await symlink(target, module.filePath);

    const error = await refusal(engine.engine.load(module, scope()));

    expect(["load-failed", "module-changed"]).toContain(error.code);
  });

  it("keeps a leased module in memory when maxCachedModules is exceeded", async () => {
    const limited = await startEngine({ maxCachedModules: 1 });
    const held = await limited.load("v1/hello");

    // The only cache slot is leased, so these modules are evicted after their runs.
    const others = await Promise.all(
      ["v1/empty", "v1/start", "v2/hello"].map((name) =>
        timed(limited.call(name)),
      ),
    );

    expect(others.map(({ outcome }) => outcome.status)).toEqual(
      new Array(3).fill("fulfilled"),
    );
    expect(messages(await limited.run(held))).toEqual(["hello world"]);
    held.release();
    await limited.close();
  });

  it("reloads an evicted module from its artifact without recompiling", async () => {
    const limited = await startEngine({ maxCachedModules: 1 });
    await limited.call("v1/hello");
    await limited.call("v1/empty");

    const response = await limited.call("v1/hello");

    expect(messages(response)).toEqual(["hello world"]);
    expect(limited.compiles()).toBe(2);
    await limited.close();
  });

  it("unmaps idle modules when keepsIdleModules is false", async () => {
    const uncached = await startEngine({ keepsIdleModules: false });

    const first = await Promise.all(
      Array.from({ length: 10 }, () => uncached.call("v1/hello")),
    );
    expect(new Set(first.flatMap(messages))).toEqual(new Set(["hello world"]));
    await expect.poll(() => mappedFrom(uncached.cacheDir)).toBe(0);

    const lease = await uncached.load("v1/hello");
    expect(mappedFrom(uncached.cacheDir)).toBeGreaterThan(0);
    lease.release();
    expect(uncached.compiles()).toBe(1);
    await uncached.close();
  });

  it("cancels runs and kills the compiler on close", async () => {
    const spinning = await engine.load("hostile/loop-run");
    const runs = [1, 2, 3].map(() =>
      timed(engine.run(spinning, { timeoutMs: HOUR_MS })),
    );
    const loading = timed(engine.load(slowModule(2.5 * MB)));
    await pauseCompiler();

    const closing = await timed(engine.engine.close());

    expect(closing.outcome.status).toBe("fulfilled");
    for (const { outcome } of await Promise.all(runs)) {
      expect(outcome).toMatchObject({ reason: { code: "run-cancelled" } });
    }
    expect((await loading).outcome.status).toBe("rejected");
    await expect.poll(children).toEqual([]);
  });

  it("refuses loads after close", async () => {
    const module = await engine.write(await guest("v1/hello"));
    await engine.engine.close();

    const { outcome } = await timed(engine.engine.load(module, scope()));

    expect(outcome.status).toBe("rejected");
  });

  it("does not modify the module file", async () => {
    const module = await engine.write(await guest("v1/hello"));
    const before = await stat(module.filePath);

    const lease = await engine.engine.load(module, scope());

    const after = await stat(module.filePath);
    expect([after.mtimeMs, after.mode]).toEqual([before.mtimeMs, before.mode]);
    lease.release();
  });
});

function flipLastByte(bytes: Buffer): Buffer {
  const changed = Buffer.from(bytes);
  changed[changed.length - 1] = (changed.at(-1) ?? 0) ^ 1;
  return changed;
}
