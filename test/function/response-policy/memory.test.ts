/** What a call holds while its response is checked, and afterwards. */
import { afterAll, describe, expect, it, vi } from "vitest";

import { createResponseCache } from "../../../src/function/response-cache/response-cache.js";
import { stateOf } from "../../../src/function/state/state.js";
import { deferred, settle } from "../../engine/fixtures.js";
import { createTestPolicyEngine } from "../../support/policy-engine.js";
import {
  fakeEngine,
  greeterInput,
  openScope,
  pipelineAround,
  realClock,
  recordingMetrics,
  requestBytes,
  responseBytes,
  testAdmission,
} from "../fixtures.js";
import { configMap, namespacedXr } from "./pipeline.js";

const policies = createTestPolicyEngine();
afterAll(() => policies.close());

const compositionPolicy = `permit (principal, action == Action::"composeResource", resource)
  when { context.name like "a*" };`;
const composing = (bytes: number) =>
  responseBytes({
    desired: { resources: { a: configMap({ padding: "x".repeat(bytes) }) } },
  });
const requestOf = (input, earlier) =>
  requestBytes({
    observed: { composite: namespacedXr },
    input: { ...greeterInput, ...input },
    ...earlier,
  });

function pipelineOf(response, { policyEngine = policies, ...options } = {}) {
  const engine = fakeEngine(() => Promise.resolve(response));
  const admission = testAdmission({ engine: policyEngine });
  const run = pipelineAround(engine, { admission, ...options });
  return {
    engine,
    call: (input, earlier = {}) => run(requestOf(input, earlier), openScope()),
  };
}

describe("the check of a response", () => {
  it.each([
    {
      name: "a large response under a policy",
      bytes: 20_000,
      input: { compositionPolicy },
      factor: 20,
    },
    {
      name: "a small response",
      bytes: 10_000,
      input: { compositionPolicy },
      factor: 0,
    },
    {
      name: "a response without a policy",
      bytes: 20_000,
      input: {},
      factor: 0,
    },
  ])(
    "is charged $factor times the size of $name",
    async ({ bytes, factor, input }) => {
      const response = composing(bytes);
      const { engine, call } = pipelineOf(response);

      await call(input);

      const [{ responseCheck }] = engine.runs;
      expect(responseCheck.memoryBytesFor(response)).toBe(
        factor * response.length,
      );
    },
  );

  it.each([
    {
      name: "desired state",
      earlier: {
        desired: {
          resources: { a: configMap({ padding: "x".repeat(20_000) }) },
        },
      },
    },
    { name: "context", earlier: { context: { a: "x".repeat(20_000) } } },
  ])(
    "is also charged for the $name that a small response omits",
    async ({ earlier }) => {
      const response = responseBytes({});
      const { engine, call } = pipelineOf(response);

      await call({ compositionPolicy }, earlier);

      const [{ responseCheck }] = engine.runs;
      expect(responseCheck.memoryBytesFor(response)).toBeGreaterThan(
        20 * 20_000,
      );
    },
  );

  it("holds no slot for the default for tenants, which waits for no decision", async () => {
    const response = composing(20_000);
    const { engine, call } = pipelineOf(response);
    const module = { ref: `ghcr.io/teams/hook@sha256:${"a".repeat(64)}` };
    const resource = { ...namespacedXr.resource, spec: { module } };

    await call(
      {
        module: { type: "OCI", from: "spec.module" },
        compositionPolicy:
          'permit (principal, action == Action::"pullModule", resource);',
      },
      { observed: { composite: { resource } } },
    );

    const [{ responseCheck }] = engine.runs;
    expect(responseCheck.memoryBytesFor(response)).toBe(0);
  });

  it("ends only after the last decision", async () => {
    const decided = deferred();
    const decide = vi.fn(async (...args) => {
      await decided.promise;
      return await policies.decide(...args);
    });
    const policyEngine = { ...policies, decide };
    const { engine, call } = pipelineOf(composing(20_000), { policyEngine });
    const calling = call({ compositionPolicy });
    await vi.waitUntil(() => decide.mock.calls.length > 0, { timeout: 30_000 });
    const onEnded = vi.fn();
    void engine.runs[0].responseCheck.ended.then(onEnded);

    await settle();
    expect(onEnded).not.toHaveBeenCalled();
    decided.resolve();
    await calling;
    expect(onEnded).toHaveBeenCalled();
  });

  it("waits for a run slot if the response is cached", async () => {
    const response = composing(20_000);
    const engine = {
      run: vi.fn(() => Promise.resolve(response)),
      hashRequest: () =>
        Promise.resolve({ key: "a", observed: "b", input: "c" }),
      admitCheck: vi.fn(() => Promise.resolve()),
    };
    const responseCache = createResponseCache(1_000_000, {
      engine,
      clock: realClock,
      metrics: recordingMetrics(),
    });
    const { call } = pipelineOf(response, { responseCache });
    const input = { compositionPolicy, responseCache: { maxAge: "10m" } };

    await call(input);
    await call(input);

    expect(engine.run).toHaveBeenCalledTimes(1);
    const [[, { responseCheck }, cached]] = engine.admitCheck.mock.calls;
    expect(responseCheck.memoryBytesFor(cached)).toBe(20 * response.length);
  });

  it("leaves no decoded state with the recorder's request", async () => {
    const record = vi.fn();
    const { call } = pipelineOf(composing(0), { recorder: { record } });
    await call(
      { compositionPolicy },
      { desired: { resources: { a: configMap() } } },
    );

    // A state that was kept would still have the resource.
    const [[{ request }]] = record.mock.calls;
    request.desired.length = 0;

    expect(stateOf(request, "desired").resources.size).toBe(0);
  });
});
