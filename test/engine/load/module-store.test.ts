import { afterEach, beforeEach, describe, expect, it, vi } from "vitest";

import {
  createModuleStore,
  type ModuleStore,
} from "../../../src/engine/load/module-store.js";
import { clock } from "../../support/engine.js";
import { digestOf, fakeModule, useFakeTime } from "../fixtures.js";

const MINUTE_MS = 60_000;
const a = digestOf(1);
const b = digestOf(2);
const c = digestOf(3);

let store: ModuleStore;
beforeEach(useFakeTime);
afterEach(() => {
  store.close();
  vi.useRealTimers();
});

function open(maxModules = 0, keepsIdle = true): void {
  store = createModuleStore({ keepsIdle, maxModules }, clock);
}

/** Adds a module and releases its lease. */
function addIdle(digest: typeof a) {
  const module = fakeModule();
  store.add(digest, module).release();
  return module;
}

describe("engine/load/module-store leases", () => {
  it("leases an added module, and returns null for an unknown digest", () => {
    open();
    const module = fakeModule();

    const added = store.add(a, module);

    expect(added.module).toBe(module);
    expect(store.lease(a)?.module).toBe(module);
    expect(store.lease(b)).toBeNull();
    expect(store.size).toBe(1);
  });

  it("ignores a second release of the same lease", () => {
    open(1);
    const module = fakeModule();
    const first = store.add(a, module);
    const second = store.lease(a);

    first.release();
    first.release();
    addIdle(b);

    // The second lease is still held, so the idle module was evicted instead.
    expect(module.dispose).not.toHaveBeenCalled();
    expect(store.lease(a)?.module).toBe(module);
    second?.release();
  });

  it("replaces a module with the same digest, and disposes of the old one after its last lease", () => {
    open();
    const first = fakeModule();
    const second = fakeModule();
    const held = store.add(a, first);

    const added = store.add(a, second);

    expect(added.module).toBe(second);
    expect(first.dispose).not.toHaveBeenCalled();
    expect(store.size).toBe(1);
    held.release();
    expect(first.dispose).toHaveBeenCalledTimes(1);
    added.release();
    expect(second.dispose).not.toHaveBeenCalled();
    store.add(a, fakeModule());
    expect(second.dispose).toHaveBeenCalledTimes(1);
  });
});

describe("engine/load/module-store idle modules", () => {
  it("evicts a module at the first sweep after ten idle minutes", () => {
    open();
    const module = addIdle(a);

    vi.advanceTimersByTime(9 * MINUTE_MS);
    expect(store.size).toBe(1);
    vi.advanceTimersByTime(2 * MINUTE_MS);

    expect(store.size).toBe(0);
    expect(module.dispose).toHaveBeenCalledTimes(1);
    expect(store.lease(a)).toBeNull();
  });

  it("measures idle time from the last release", () => {
    open();
    const module = fakeModule();
    const lease = store.add(a, module);
    vi.advanceTimersByTime(60 * MINUTE_MS);
    lease.release();

    vi.advanceTimersByTime(9 * MINUTE_MS);
    expect(module.dispose).not.toHaveBeenCalled();
    vi.advanceTimersByTime(2 * MINUTE_MS);

    expect(module.dispose).toHaveBeenCalledTimes(1);
  });

  it("resets the idle time on each use", () => {
    open();
    const module = addIdle(a);
    for (let use = 0; use < 10; use++) {
      vi.advanceTimersByTime(8 * MINUTE_MS);
      store.lease(a)?.release();
    }

    expect(module.dispose).not.toHaveBeenCalled();
    vi.advanceTimersByTime(11 * MINUTE_MS);

    expect(module.dispose).toHaveBeenCalledTimes(1);
  });

  it("never evicts a leased module", () => {
    open();
    const module = fakeModule();
    const lease = store.add(a, module);

    vi.advanceTimersByTime(24 * 60 * MINUTE_MS);

    expect(module.dispose).not.toHaveBeenCalled();
    lease.release();
  });

  it("evicts only the modules that have been idle for ten minutes", () => {
    open();
    const old = addIdle(a);
    vi.advanceTimersByTime(5 * MINUTE_MS);
    const young = addIdle(b);

    vi.advanceTimersByTime(6 * MINUTE_MS);

    expect(old.dispose).toHaveBeenCalledTimes(1);
    expect(young.dispose).not.toHaveBeenCalled();
  });
});

describe("engine/load/module-store without keepsIdle", () => {
  it("evicts a module when its last lease is released", () => {
    open(0, false);
    const module = fakeModule();
    const first = store.add(a, module);
    const second = store.lease(a);

    first.release();
    expect(module.dispose).not.toHaveBeenCalled();
    second?.release();

    expect(module.dispose).toHaveBeenCalledTimes(1);
    expect(store.lease(a)).toBeNull();
    expect(store.size).toBe(0);
  });

  it("keeps a module for as long as it is leased", () => {
    open(0, false);
    const module = fakeModule();
    const lease = store.add(a, module);

    vi.advanceTimersByTime(60 * MINUTE_MS);

    expect(store.lease(a)?.module).toBe(module);
    expect(module.dispose).not.toHaveBeenCalled();
    lease.release();
  });

  it("disposes of a module once if its lease is released after close", () => {
    open(0, false);
    const module = fakeModule();
    const lease = store.add(a, module);

    store.close();
    lease.release();

    expect(module.dispose).toHaveBeenCalledTimes(1);
  });
});

describe("engine/load/module-store size limit", () => {
  it("evicts the least recently used module", () => {
    open(2);
    const modules = [addIdle(a), addIdle(b)];
    store.lease(a)?.release();

    modules.push(addIdle(c));

    expect(modules.map(({ dispose }) => dispose.mock.calls.length)).toEqual([
      0, 1, 0,
    ]);
    expect(store.size).toBe(2);
  });

  it("counts releasing a lease as a use", () => {
    open(2);
    const long = fakeModule();
    const held = store.add(a, long);
    const short = addIdle(b);
    held.release();

    addIdle(c);

    expect(long.dispose).not.toHaveBeenCalled();
    expect(short.dispose).toHaveBeenCalledTimes(1);
  });

  it("exceeds the limit instead of evicting leased modules, and shrinks as they are released", () => {
    open(1);
    const modules = [fakeModule(), fakeModule(), fakeModule()];
    const leases = [a, b, c].map((digest, index) =>
      store.add(digest, modules[index] ?? fakeModule()),
    );
    expect(store.size).toBe(3);

    leases[0]?.release();
    expect(store.size).toBe(2);
    leases[1]?.release();
    expect(store.size).toBe(1);
    leases[2]?.release();

    expect(modules.map(({ dispose }) => dispose.mock.calls.length)).toEqual([
      1, 1, 0,
    ]);
    expect(store.lease(c)?.module).toBe(modules[2]);
  });

  it("keeps any number of modules when there is no limit", () => {
    open(0);

    const modules = Array.from({ length: 100 }, (_, n) => addIdle(digestOf(n)));

    expect(store.size).toBe(100);
    for (const { dispose } of modules) expect(dispose).not.toHaveBeenCalled();
  });
});

describe("engine/load/module-store close", () => {
  it("disposes of every module once, leased or not, and stops the sweep timer", () => {
    open();
    const idle = addIdle(a);
    const leased = fakeModule();
    const lease = store.add(b, leased);

    store.close();
    lease.release();
    store.close();

    expect(store.size).toBe(0);
    expect(idle.dispose).toHaveBeenCalledTimes(1);
    expect(leased.dispose).toHaveBeenCalledTimes(1);
    expect(vi.getTimerCount()).toBe(0);
  });
});

describe("engine/load/module-store tenants", () => {
  function add(index, user, sizeBytes = 10) {
    store
      .add(digestOf(index), fakeModule(), null, { user, sizeBytes })
      .release();
  }
  const kept = (...indexes) =>
    indexes.filter((index) => store.lease(digestOf(index)) !== null);

  it.each([
    { bound: "--max-cached-modules", maxModules: 4, maxBytes: 0 },
    { bound: "--max-cached-code-size", maxModules: 0, maxBytes: 40 },
  ])(
    "a tenant that exceeds $bound evicts its own modules",
    ({ maxModules, maxBytes }) => {
      store = createModuleStore(
        { keepsIdle: true, maxModules, maxBytes },
        clock,
      );
      add(1, null);
      add(2, "victim");

      for (let index = 10; index < 20; index++) add(index, "hostile");

      expect(store.size).toBe(4);
      expect(kept(1, 2, 17, 18, 19)).toEqual([1, 2, 18, 19]);
    },
  );
});
