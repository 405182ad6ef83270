/** One failing platform step must not stall the others. `BASELINE_CHECKOUT` names another build to test. */
import { setMaxListeners } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";

import fc from "fast-check";
import { afterAll, beforeAll, describe, expect, it } from "vitest";

import { connectFunction } from "../../../bench/function-client.js";
import {
  startApi,
  startWithBudget,
  stepRequest,
  warmUpRequest,
  writeStep,
} from "../../../bench/platform-steps.js";
import { fatalIn } from "../../../bench/response.js";

const FAULTS = {
  hangs: { then: "hang" },
  loops: { then: "loop" },
  grows: { memoryMb: 4096, then: "hang" },
  "sends large requests": { then: "hang", sizeBytes: 1_500_000 },
  "waits for a dead server": { get: "/down", then: "hang" },
};
/** The only way in which a faulty call may end before the test cancels it. */
const REFUSED = /held by module faulty.*this call would block others/u;

const faultyStep = fc.record({
  fault: fc.constantFrom(...Object.keys(FAULTS)),
  calls: fc.constantFrom(2, 30, 100, 100),
  memoryMb: fc.constantFrom(0, 12),
});
const healthyStep = fc.record({
  calls: fc.integer({ min: 1, max: 12 }),
  memoryMb: fc.constantFrom(0, 4, 12),
  get: fc.constantFrom(undefined, "/20"),
  sizeBytes: fc.constantFrom(1_000, 1_000, 200_000),
});

describe.each([
  { budget: "4Gi", maxFaulty: 2, mixes: 12 },
  { budget: "2Gi", maxFaulty: 1, mixes: 2 },
  { budget: "1Gi", maxFaulty: 1, mixes: 2 },
])("platform steps with a memory budget of $budget", (options) => {
  const dir = mkdtempSync(join(tmpdir(), "failing-steps-"));
  let api;
  let server;
  let client;
  let written = 0;
  beforeAll(async () => {
    api = await startApi();
    const checkout = process.env["BASELINE_CHECKOUT"];
    server = await startWithBudget(dir, options.budget, checkout);
    client = connectFunction(server.address);
  });
  afterAll(async () => {
    client.close();
    api.close();
    await server.stop();
    rmSync(dir, { recursive: true });
  });

  /** Loads a step's module. Returns a function that makes its calls and returns their errors. */
  async function prepare(kind, step) {
    const module = await writeStep(dir, `${kind}-${written++}`, step, api);
    expect(fatalIn(await client.call(warmUpRequest(module)))).toBeNull();
    const request = stepRequest(module, step.sizeBytes);
    return (signal) =>
      Array.from({ length: step.calls }, () =>
        client.call(request, signal).then(fatalIn, String),
      );
  }

  it("complete while faulty steps are blocked", async () => {
    const ordinary = { calls: 6, memoryMb: 12, get: "/20", sizeBytes: 200_000 };
    const examples = Object.keys(FAULTS).map((fault) => [
      [{ fault, calls: 100, memoryMb: 12 }],
      [ordinary],
    ]);
    const property = fc.asyncProperty(
      fc.array(faultyStep, { minLength: 1, maxLength: options.maxFaulty }),
      fc.array(healthyStep, { minLength: 1, maxLength: 4 }),
      async (faultySteps, healthySteps) => {
        const faulty = await Promise.all(
          faultySteps.map((step) =>
            prepare("faulty", { ...step, ...FAULTS[step.fault] }),
          ),
        );
        const healthy = await Promise.all(
          healthySteps.map((step) => prepare("healthy", step)),
        );
        const stop = new AbortController();
        setMaxListeners(0, stop.signal);
        const ended = [];
        const blocked = faulty
          .flatMap((call) => call(stop.signal))
          .map(async (call) => {
            const error = await call;
            if (REFUSED.test(error) || stop.signal.aborted) return;
            ended.push(error);
            stop.abort();
          });
        try {
          await delay(300);

          const errors = await Promise.all(
            healthy.flatMap((call) => call(stop.signal)),
          );

          expect(ended).toEqual([]);
          expect(errors.filter((error) => error !== null)).toEqual([]);
        } finally {
          stop.abort();
          await Promise.all(blocked);
        }
      },
    );
    const numRuns = examples.length + options.mixes;
    await fc.assert(property, { examples, numRuns, endOnFailure: true });
  });

  it("wait to grow by 400 MiB each, without a refused allocation or a repeated HTTP request", async () => {
    const step = { calls: 12, memoryMb: 4, get: "/50", then: "grow" };
    const call = await prepare("large", step);
    const before = api.requests;

    const errors = await Promise.all(call());

    expect(errors).toEqual(Array.from(errors, () => null));
    expect(api.requests - before).toBe(step.calls);
  });
});
