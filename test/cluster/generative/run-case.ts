/**
 * Runs a case on two XRs in separate namespaces, one with the hook and a control without it, and
 * compares them after each step.
 */
import { setTimeout as delay } from "node:timers/promises";

import { SAW_SECRET } from "../replay-module.js";
import type { Case } from "./cases.js";
import type { Hook } from "./hook.js";
import {
  checkApplied,
  checkNothingLeft,
  checkNotWritten,
  checkPartlyApplied,
  checkSize,
  checkUnchanged,
} from "./oracle.js";
import type { Site } from "./site.js";
import type { Snapshot } from "./snapshot.js";

/**
 * - accepted: Crossplane applied the response.
 * - refused: the hook's step returned a fatal result.
 * - rejected: the function passed the response on, and Crossplane or the API server rejected it.
 */
export type Outcome = "accepted" | "refused" | "rejected";

export interface CaseResult {
  steps: { hook: Hook; outcome: Outcome; message?: string }[];
  violations: string[];
}

/**
 * A violation is reported only if it persists this long, because Crossplane and the garbage
 * collector are asynchronous.
 */
const SETTLE_MS = 60_000;
/** The first XRs also wait for Crossplane's controllers and for the modules to compile. */
const START_MS = 180_000;
const NOT_RECONCILED = "Crossplane has not reconciled the edit";

export async function runCase(
  testCase: Case,
  hooked: Site,
  control: Site,
): Promise<CaseResult> {
  const { number, scope, initial, steps, final } = testCase;
  const result: CaseResult = { steps: [], violations: [] };
  const both = <T>(action: (site: Site) => Promise<T>) =>
    Promise.all([hooked, control].map(action));
  const verify = async (
    phase: string,
    check: () => Promise<string[]>,
    timeoutMs = SETTLE_MS,
  ) => {
    const violations = await eventually(check, timeoutMs);
    result.violations.push(...violations.map((each) => `${phase}: ${each}`));
    return violations.length === 0;
  };

  /** The last observed state of the hook's XR and of the control XR. */
  let seen: {
    outcome: Outcome;
    message?: string;
    state: Snapshot;
    expected: Snapshot;
  };
  const observe = async (check: () => string[]) => {
    const synced = await hooked.synced();
    if (synced === undefined) return [NOT_RECONCILED];
    const controlSynced = await control.synced();
    if (controlSynced?.status !== "True")
      return [
        `the control is not synced: ${controlSynced?.message ?? NOT_RECONCILED}`,
      ];
    const [state, expected] = await both((site) => site.snapshot());
    seen = {
      outcome: outcomeOf(synced),
      message: synced.message,
      state,
      expected,
    };
    return [
      ...checkApplied(expected, expected),
      ...checkSize(state, expected),
      ...check(),
    ];
  };
  const sameAsControl = () => checkApplied(seen.state, seen.expected);
  const readyAndSameAsControl = () =>
    Object.values(seen.state.owners).every(
      ({ conditions }) => conditions["Ready"]?.status === "True",
    )
      ? sameAsControl()
      : ["the XR is not ready"];

  const empty = await hooked.snapshot();
  await both((site) => site.create(scope, `case-${number}`, initial));
  if (!(await verify("create", () => observe(readyAndSameAsControl), START_MS)))
    return result;

  let before = seen.state;
  /** The control's states since the last accepted step. */
  let controls = [seen.expected];
  /** Crossplane keeps retrying a rejected response, and may apply more of it each time. */
  let isPartlyApplied = false;
  const hookNames: string[] = [];
  let detectSecrets = true;
  let last = final;
  for (const [index, { platform, hook, edit }] of steps.entries()) {
    const phase = `step ${index + 1}`;
    hookNames.push(...Object.keys(hook.response.desired.resources));
    if (edit) {
      await hooked.editAsTenant(edit);
      // The hook's objects may now differ from those of the previous step.
      isPartlyApplied = true;
    }
    const attempt = async () => {
      await Promise.all([
        hooked.edit(platform, { ...hook, detectSecrets }),
        control.edit(platform),
      ]);
      return verify(phase, () =>
        observe(() => {
          const { outcome, state, expected } = seen;
          if (outcome === "accepted")
            return checkApplied(state, expected, hook);
          if (outcome === "refused" && !isPartlyApplied)
            return checkUnchanged(state, before, controls[0]);
          return checkPartlyApplied(state, [...controls, expected], hookNames);
        }),
      );
    };
    let passed = await attempt();
    if (seen.message?.includes(SAW_SECRET)) {
      result.violations.push(`${phase}: the hook received a secret`);
      // Secret detection made the hook fail instead of responding. Retry without detection to find
      // further violations.
      detectSecrets = false;
      passed = await attempt();
    }

    if (passed && seen.outcome === "accepted") {
      // Every hook is idempotent, so another reconcile must write no object.
      const settled = seen.state;
      passed = await attempt();
      const writes = checkNotWritten(seen.state, settled);
      result.violations.push(...writes.map((each) => `${phase}: ${each}`));
    }

    const { outcome, message, state, expected } = seen;
    result.steps.push({ hook, outcome, message });
    if (outcome !== "accepted" && hook.mutations.length === 0)
      result.violations.push(`${phase}: a well-behaved hook was ${outcome}`);
    if (!passed) {
      // Leave the platform's state unchanged, so that the report shows whether the violation
      // persists after the hook is removed.
      last = platform;
      break;
    }
    before = state;
    controls = outcome === "accepted" ? [expected] : [...controls, expected];
    if (outcome !== "refused") isPartlyApplied = outcome === "rejected";
  }

  await both((site) => site.edit(last));
  await verify("hook removed", () => observe(sameAsControl));

  await both((site) => site.delete());
  await verify("XR deleted", async () =>
    (await both((site) => site.snapshot())).flatMap((state) =>
      checkNothingLeft(state, empty),
    ),
  );
  return result;
}

function outcomeOf({ status, message = "" }): Outcome {
  if (status === "True") return "accepted";
  return message.includes('step "hook" returned a fatal result')
    ? "refused"
    : "rejected";
}

/**
 * Repeats a check until it finds no violations. On timeout, returns the violations of the last
 * attempt.
 */
async function eventually(
  check: () => Promise<string[]>,
  timeoutMs: number,
): Promise<string[]> {
  const timeout = AbortSignal.timeout(timeoutMs);
  for (let pauseMs = 400; ; pauseMs = Math.min(pauseMs * 1.2, 3000)) {
    await delay(pauseMs);
    const violations = await check();
    if (violations.length === 0 || timeout.aborted) return violations;
  }
}
