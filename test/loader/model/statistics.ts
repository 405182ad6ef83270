/** Counts the situations that generated runs reach, so that a weak generator fails the test. */
import {
  BEHIND_PROXY,
  CACHED_RELEASES,
  DAY_MS,
  type Health,
  needsSignature,
  type Release,
  type Response,
  type Step,
} from "./world.js";

export interface CheckedCall {
  readonly step: Step;
  readonly atMs: number;
  readonly ran: Release | null;
  /** Those of the upstream registry or the web server. */
  readonly response: Response;
  readonly health: readonly Health[];
  /** Whether the model allowed only one outcome. */
  readonly isStrict: boolean;
  readonly replacements: number;
  readonly key: number;
  readonly isVolumeFull: boolean;
  readonly hasEmpty404: boolean;
}

/** @param earlier the same function's earlier calls, newest first */
type Situation = (
  call: CheckedCall,
  earlier: readonly CheckedCall[],
) => unknown;

const ranInOutage = (call?: CheckedCall) =>
  call?.response === "outage" && call.ran;
const failedInOutage = (call: CheckedCall) =>
  call.response === "outage" && !call.ran;
const wasRefused = (call?: CheckedCall) =>
  call?.response === "denied" || call?.response === "not found";

const SITUATIONS: Record<string, Situation> = {
  "refusal between two outages": (call, [last, first]) =>
    ranInOutage(first) && wasRefused(last) && failedInOutage(call),
  "refusal that arrives after its call": (call, [last]) =>
    wasRefused(last) &&
    last.ran &&
    last.health.includes("slow") &&
    failedInOutage(call),
  "empty 404 for a cached module": ({ hasEmpty404, ran, response }, [last]) =>
    hasEmpty404 && response === "not found" && last?.ran && !ran,
  "proxy in place of the token service": ({
    health: [registry, tokens],
    ran,
  }) =>
    ran &&
    ["healthy", "slow"].includes(registry) &&
    BEHIND_PROXY.includes(tokens),
  "replacement in an outage after many releases": (call, earlier) =>
    ranInOutage(call) &&
    call.replacements > earlier[0]?.replacements &&
    new Set(earlier.flatMap(({ ran }) => ran ?? [])).size > CACHED_RELEASES,
  "rollback in an outage after a month": (call, earlier) =>
    ranInOutage(call) &&
    call.ran !== earlier[0]?.ran &&
    call.atMs - earlier.find(({ ran }) => ran === call.ran)?.atMs > 30 * DAY_MS,
  "new login in an outage": (call, [last]) =>
    failedInOutage(call) && last?.ran && call.step.login > last.step.login,
  "new key": (call, [last]) =>
    needsSignature(call.step) && last?.ran && call.key > last.key,
  "new release on a full volume": (call, earlier) =>
    call.isVolumeFull &&
    call.ran &&
    earlier.every(({ ran }) => ran !== call.ran),
};

export function createStatistics() {
  const calls = { "must run": 0, "must be refused": 0, either: 0 };
  const situations = Object.fromEntries(
    Object.keys(SITUATIONS).map((name) => [name, 0]),
  );

  function add(run: readonly CheckedCall[]): void {
    for (const [index, call] of run.entries()) {
      if (!call.isStrict) {
        calls.either += 1;
        continue;
      }
      calls[call.ran ? "must run" : "must be refused"] += 1;
      const { repository } = call.step.release;
      const earlier = run
        .slice(0, index)
        .filter(({ step }) => step.release.repository === repository)
        .reverse();
      for (const [name, applies] of Object.entries(SITUATIONS))
        if (applies(call, earlier)) situations[name] += 1;
    }
  }

  return { calls, situations, add };
}
