/** Decides how often both versions are called: until chance no longer explains what differs. */
import type {
  Difference,
  FieldLocation,
  UnstableField,
} from "../diff/differences.js";
import type {
  Observation,
  Observations,
} from "../diff/variation/observations.js";
import type { ComparedResponse } from "../samples.js";
import { SIDES } from "../sides.js";

/**
 * The rounds that are spread over the requests of a comparison. A Go map with two entries keeps its
 * order in 7 of 8 iterations, which 48 rounds miss in 0.2% of the comparisons.
 */
const ROUNDS_PER_COMPARISON = 48;
const MIN_ROUNDS = 3;
/** For a varying field that an earlier request has already had. */
const KNOWN_FIELD_ROUNDS = 8;
const NEW_FIELD_ROUNDS = 32;
/** A difference that remains after these rounds is real, even if it is rare. */
const MAX_ROUNDS = 256;
const RESTARTS = 16;
const MAX_RESTARTS = 96;

/** Each request's share of the rounds. */
export function roundsPerRequest(requests: number): number {
  return Math.ceil(ROUNDS_PER_COMPARISON / requests);
}

interface Outcome {
  readonly differences: readonly Difference[];
  readonly unstable: readonly UnstableField[];
}

type Responses = Observations<ComparedResponse>;

interface Experiment<T extends Outcome> {
  readonly minRounds: number;
  call(index: number): Promise<Responses>;
  /** Calls the modules without their snapshots. Null if there is nothing to restart. */
  readonly restart: ((index: number) => Promise<Responses>) | null;
  /** Resolves when a timestamp in whole seconds must have changed since the first call. */
  nextSecond(): Promise<void>;
  evaluate(responses: Responses): T;
}

type Sampler = <T extends Outcome>(experiment: Experiment<T>) => Promise<T>;

/** The sampler remembers the fields that it has examined, so later requests need fewer rounds. */
export function createSampler(): Sampler {
  const changedFields = new Set<string>();
  const varyingFields = new Set<string>();

  function isConfirmed(difference: Difference): boolean {
    return (
      difference.reason === undefined && changedFields.has(keyOf(difference))
    );
  }

  function planOf({ differences, unstable }: Outcome, minRounds: number) {
    const open = differences.filter((one) => !isConfirmed(one));
    const isOpen = open.length > 0 || unstable.some(isUnexplained);
    let rounds = Math.max(MIN_ROUNDS, minRounds, isOpen ? NEW_FIELD_ROUNDS : 0);
    let restarts = 0;
    for (const one of unstable) {
      const isKnown = varyingFields.has(keyOf(one));
      rounds = Math.max(
        rounds,
        isKnown ? KNOWN_FIELD_ROUNDS : NEW_FIELD_ROUNDS,
      );
      if (one.needs === "restarts" || one.cause === "startup")
        restarts = RESTARTS;
    }
    for (const { needs, reason } of open) {
      if (needs === "calls") rounds = MAX_ROUNDS;
      else if (needs === "restarts") restarts = MAX_RESTARTS;
      else if (reason === undefined) restarts = Math.max(restarts, RESTARTS);
    }
    return { isOpen, restarts, rounds };
  }

  return async (experiment) => {
    const responses: Record<keyof Responses, Observation<ComparedResponse>[]> =
      { old: [], new: [] };
    const add = (more: Responses) => {
      for (const side of SIDES) responses[side].push(...more[side]);
    };
    const { minRounds, restart } = experiment;
    let [rounds, restarts] = [0, 0];
    let plan = planOf({ differences: [], unstable: [] }, minRounds);
    let hasWaited = false;
    for (;;) {
      for (const end = batchEnd(rounds, plan.rounds); rounds < end; rounds += 1)
        add(await experiment.call(rounds));
      if (restart !== null)
        for (
          const end = batchEnd(restarts, plan.restarts);
          restarts < end;
          restarts += 1
        )
          add(await restart(restarts));

      const outcome = experiment.evaluate(responses);
      plan = planOf(outcome, minRounds);
      if (plan.isOpen && !hasWaited && rounds >= NEW_FIELD_ROUNDS) {
        await experiment.nextSecond();
        hasWaited = true;
        plan = { ...plan, rounds: rounds + KNOWN_FIELD_ROUNDS };
      }
      if (
        rounds < plan.rounds ||
        (restart !== null && restarts < plan.restarts)
      )
        continue;
      for (const one of outcome.differences) changedFields.add(keyOf(one));
      for (const one of outcome.unstable) varyingFields.add(keyOf(one));
      return outcome;
    }
  };
}

/** The count doubles, because most differences that are due to chance disappear early. */
function batchEnd(done: number, planned: number): number {
  return Math.min(planned, Math.max(2, 2 * done));
}

function isUnexplained({ cause }: UnstableField): boolean {
  return cause === "startup" || cause === "unknown";
}

function keyOf({ field, kind, part }: FieldLocation): string {
  return JSON.stringify([part, kind, field]);
}
