/** Seeded mixes of platform steps with real sizes: faulty steps must not stall healthy ones. */
import * as fc from "fast-check";
import { describe, expect, it } from "vitest";

import { errorsOf, usePlatform } from "../../support/platform-steps.js";

const FAULTS = {
  hangs: { then: "hang" },
  loops: { then: "loop" },
  grows: { memoryMb: 512, then: "hang" },
  "sends large requests": { then: "hang", sizeBytes: 1_000_000 },
  "waits for a dead server": { get: "/down", then: "hang" },
};
/** The only way in which a faulty call may end before the test cancels it. */
const REFUSED = /waiting for request memory .*this call would block others/u;
/** A connection carries 256 calls, and healthy steps need up to 48. */
const MAX_FAULTY_CALLS = 200;

const faultyStep = fc.record({
  fault: fc.constantFrom(...Object.keys(FAULTS)),
  calls: fc.constantFrom(2, 30, 100, 100),
  memoryMb: fc.constantFrom(0, 0, 12, 12, 60, 200),
});
const healthyStep = (maxCalls) =>
  fc.record({
    calls: fc.integer({ min: 1, max: maxCalls }),
    memoryMb: fc.constantFrom(0, 4, 12, 60, 200),
    get: fc.constantFrom(undefined, "/20"),
    sizeBytes: fc.constantFrom(1_000, 200_000, 500_000, 1_000_000),
    responseBytes: fc.constantFrom(0, 0, 3_500_000),
  });

const sum = (numbers) => numbers.reduce((a, b) => a + b, 0);

/** The most that a step's run is granted, in MiB. Its slot covers 2, and a grant grows by an eighth. */
function grantOf({ memoryMb, sizeBytes = 0, responseBytes = 0 }) {
  const neededMb = memoryMb + (sizeBytes + responseBytes) / 2 ** 20 - 1.5;
  return neededMb <= 0 ? 0 : Math.ceil(1.125 * (neededMb + 1));
}

/** Whether a step is sure to get run memory beside faulty steps, by the rule in decision 0025. */
function isGuaranteed(step, faultySteps, marginMb) {
  const grants = faultySteps.map(grantOf);
  const largest = Math.max(...grants);
  const cost = Math.min(grantOf(step), largest);
  return cost === 0 || sum(grants) - largest + 1.25 * cost <= marginMb / 4;
}

describe.each([
  { budget: "4Gi", marginMb: 504, requestMb: 42, maxFaulty: 8, mixes: 12 },
  { budget: "2Gi", marginMb: 120, requestMb: 21, maxFaulty: 4, mixes: 3 },
  { budget: "1Gi", marginMb: 56, requestMb: 10, maxFaulty: 2, mixes: 3 },
])("platform steps with a memory budget of $budget", (options) => {
  const platform = usePlatform(options.budget);

  /** Loads the steps' modules. Returns a function that makes all their calls. */
  async function prepare(kind, steps) {
    const modules = await Promise.all(
      steps.map((step) => platform.load(kind, step)),
    );
    return (signal) =>
      steps.flatMap((step, index) =>
        platform.call(modules[index], { ...step, signal }),
      );
  }

  async function checkMix(faults, healthySteps) {
    platform.reconnect();
    const faultySteps = faults.map((step) => ({
      ...step,
      ...FAULTS[step.fault],
      calls: Math.min(step.calls, Math.floor(MAX_FAULTY_CALLS / faults.length)),
    }));
    const fits = (step) => isGuaranteed(step, faultySteps, options.marginMb);
    const callFaulty = await prepare("faulty", faultySteps);
    const callFitting = await prepare("healthy", healthySteps.filter(fits));
    const tooLarge = healthySteps.filter((step) => !fits(step));
    const callTooLarge = await prepare("large", tooLarge);
    const stop = new AbortController();
    const ended = [];
    const faulty = await platform.untilReceived(() => callFaulty(stop.signal));
    const blocked = faulty.map(async (call) => {
      const error = await call;
      if (REFUSED.test(error) || stop.signal.aborted) return;
      ended.push(error);
      stop.abort();
    });
    try {
      const errors = await errorsOf(callFitting(stop.signal));
      expect(ended).toEqual([]);
      expect(errors).toEqual([]);

      // These may have to wait for the faulty runs to end, but must then complete.
      const waiting = await platform.untilReceived(callTooLarge);
      stop.abort();
      expect(await errorsOf(waiting)).toEqual([]);
    } finally {
      stop.abort();
      await Promise.all(blocked);
    }
  }

  it("complete while faulty steps are blocked", async () => {
    const { maxFaulty, mixes } = options;
    const ordinary = { calls: 6, memoryMb: 8, get: "/20", sizeBytes: 200_000 };
    const hung = { fault: "hangs", calls: 100, memoryMb: 0 };
    const examples = [
      ...Object.keys(FAULTS).map((fault) => [
        [{ fault, calls: 100, memoryMb: 12 }],
        [ordinary],
      ]),
      [Array.from({ length: maxFaulty }, () => hung), [ordinary]],
    ];
    const property = fc.property(
      fc.array(faultyStep, { minLength: 1, maxLength: maxFaulty }),
      fc.array(healthyStep(12), { minLength: 1, maxLength: 4 }),
      checkMix,
    );
    const numRuns = examples.length + mixes;
    await fc.assert(property, { examples, numRuns, endOnFailure: true });
  });

  it("complete without a refusal if none is faulty and their requests fit", async () => {
    const property = fc.property(
      fc.array(healthyStep(30), { minLength: 1, maxLength: 8 }),
      async (steps) => {
        const call = await prepare("healthy", steps);
        const requestBytes = sum(steps.map((s) => s.calls * s.sizeBytes));
        const fits = requestBytes <= options.requestMb * 1e6;

        const errors = await errorsOf(call());

        expect(errors.filter((error) => fits || !REFUSED.test(error))).toEqual(
          [],
        );
      },
    );
    await fc.assert(property, { numRuns: options.mixes, endOnFailure: true });
  });

  it("wait to grow by 400 MiB each, without a refused allocation or a repeated HTTP request", async () => {
    const step = { calls: 12, memoryMb: 4, get: "/50", then: "grow" };
    const call = await prepare("large", [step]);
    const before = platform.api.requests;

    expect(await errorsOf(call())).toEqual([]);
    expect(platform.api.requests - before).toBe(step.calls);
  });
});
