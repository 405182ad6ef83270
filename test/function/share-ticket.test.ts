import { afterEach, beforeEach, describe, expect, it, vi } from "vitest";

import { fatalIn } from "../../bench/response.js";
import { awaitInScope } from "../../src/common/request-scope.js";
import { EngineError } from "../../src/engine/index.js";
import { RequestShare } from "../../src/function/request-share.js";
import { createResponseCache } from "../../src/function/response-cache/response-cache.js";
import { createRequestMemory } from "../../src/function/server/request-memory.js";
import { createTenantThrottle } from "../../src/function/tenants/throttle.js";
import { settle, useFakeTime } from "../engine/fixtures.js";
import { clock } from "../support/engine.js";
import {
  fakeEngine,
  greeterInput,
  openScope,
  pipelineAround,
  recordingMetrics,
  requestBytes,
} from "./fixtures.js";

beforeEach(useFakeTime);
afterEach(() => {
  vi.useRealTimers();
});

const TENANT_MODULE = { type: "Path", from: "spec.hook" };
const CACHED = { responseCache: { maxAge: "1h" } };
const REFUSED = /waiting for request memory .*this call would block others/u;

/** The request memory holds four requests, of which the share admits two. */
async function open(module) {
  const state = { isLoadStuck: false, hasUnreadRequests: false, lookupMs: 0 };
  const endRun = [];
  const fake = fakeEngine(async ({ beforeRun }) => {
    await beforeRun();
    await new Promise((resolve) => endRun.push(resolve));
    return new Uint8Array();
  });
  const engine = {
    ...fake,
    load: (source, scope) =>
      state.isLoadStuck
        ? awaitInScope(new Promise(() => undefined), scope, clock, (why) => {
            throw new EngineError("run-cancelled", why);
          })
        : fake.load(source, scope),
    async hashRequest(bytes) {
      if (state.lookupMs > 0)
        await new Promise((resolve) => setTimeout(resolve, state.lookupMs));
      const [key] = /xr-\w+/u.exec(Buffer.from(bytes).toString("latin1"));
      return { key, observed: key, input: key };
    },
  };
  const metrics = { ...recordingMetrics(), waitedFor: vi.fn() };
  const memory = {
    ...createRequestMemory({ maxRequestMemoryBytes: 1_300_000 }, clock),
    hasUnreadRequests: () => state.hasUnreadRequests,
  };
  const runFunction = pipelineAround(engine, {
    clock,
    throttle: createTenantThrottle(clock, metrics),
    requestShare: new RequestShare(memory, clock, metrics),
    responseCache: createResponseCache(1e6, { engine, clock, metrics }),
  });
  function call(name, { scope = openScope(), usesCache = true } = {}) {
    const resource = {
      kind: "App",
      metadata: { name: `xr-${name}` },
      spec: { hook: "greeter.wasm", padding: "x".repeat(300_000) },
    };
    const request = requestBytes({
      input: { ...greeterInput, module, ...(usesCache && CACHED) },
      observed: { composite: { resource } },
    });
    const result = { outcome: "open" };
    void runFunction(request, scope).then(({ bytes, kind }) => {
      result.outcome = bytes ? (fatalIn(bytes) ?? "ok") : kind;
    });
    return result;
  }
  call("settled");
  await settle();
  endRun.pop()();
  await settle();
  return { call, endRun, metrics, state };
}

describe.each([
  { step: "a platform step", module: greeterInput.module },
  { step: "a tenant's step", module: TENANT_MODULE },
])("large requests of $step", ({ module }) => {
  it("get a cached response while runs hold the share", async () => {
    const { call, endRun, metrics } = await open(module);
    for (const name of ["a", "b", "c"]) call(name);
    await vi.advanceTimersByTimeAsync(6_000);

    const cached = call("settled");
    await settle();

    expect(endRun).toHaveLength(2);
    expect(cached.outcome).toBe("ok");
    expect(metrics.waitedFor).not.toHaveBeenCalled();
  });

  it("get it after a slow lookup, while calls without the cache wait for the share", async () => {
    const { call, state } = await open(module);
    for (const name of "abcdefgh") call(name, { usesCache: false });
    await vi.advanceTimersByTimeAsync(6_000);
    state.lookupMs = 500;

    const cached = call("settled");
    await vi.advanceTimersByTimeAsync(10_000);

    expect(cached.outcome).toBe("ok");
  });

  it("are refused newest first if their step does not use the cache", async () => {
    const { call, state } = await open(module);
    const [, , older] = [..."abc"].map((name) =>
      call(name, { usesCache: false }),
    );
    await vi.advanceTimersByTimeAsync(6_000);
    state.hasUnreadRequests = true;

    const newest = call("d", { usesCache: false });
    await settle();

    expect(older.outcome).toBe("open");
    expect(newest.outcome).toMatch(REFUSED);
  });

  it("cause no refusal of another call after their cached response", async () => {
    const { call, state } = await open(module);
    const [, , missed] = ["a", "b", "c", "settled"].map((name) => call(name));
    await settle();
    state.hasUnreadRequests = true;

    await vi.advanceTimersByTimeAsync(6_000);

    expect(missed.outcome).toBe("open");
  });

  it("run only within the share, which a hit or a cancelled call does not keep", async () => {
    const { call, endRun } = await open(module);
    const scope = openScope();
    const calls = [call("a"), call("b"), call("settled"), call("c", { scope })];
    await settle();
    scope.cancel();
    await settle();
    calls.push(call("d"), call("e"));
    await settle();
    expect(endRun).toHaveLength(2);

    for (const end of endRun.splice(0)) end();
    await settle();
    expect(endRun).toHaveLength(2);
    for (const end of endRun) end();
    await settle();

    expect(calls.map(({ outcome }) => outcome).join()).toBe(
      "ok,ok,ok,cancelled,ok,ok",
    );
  });

  it("are refused during a stuck load, if they would block others", async () => {
    const { call, state } = await open(module);
    state.isLoadStuck = true;
    state.hasUnreadRequests = true;

    const calls = ["a", "b", "c", "d"].map((name) => call(name));
    await vi.advanceTimersByTimeAsync(5_100);

    expect(calls.map(({ outcome }) => outcome)).toEqual([
      "open",
      "open",
      "open",
      expect.stringMatching(REFUSED),
    ]);
  });

  it("are refused only after those that have missed the cache", async () => {
    const { call, state } = await open(module);
    const [, , missed] = ["a", "b", "c"].map((name) => call(name));
    await vi.advanceTimersByTimeAsync(6_000);
    state.hasUnreadRequests = true;

    const cached = call("settled");
    await settle();

    expect(cached.outcome).toBe("ok");
    expect(missed.outcome).toMatch(REFUSED);
  });
});

it("reports a tenant's large requests as slow-load while their module loads", async () => {
  const { call, state } = await open(TENANT_MODULE);
  state.isLoadStuck = true;

  const calls = [..."abcde"].map((name) => call(name, { usesCache: false }));
  await vi.advanceTimersByTimeAsync(15_000);

  expect(calls.at(-1).outcome).toContain("throttled (slow-load)");
});
