/** The differences within one round, and between two rounds. */
import { failureOf } from "../run/responses.js";
import type { Round } from "../run/rounds.js";
import type { Sample } from "../samples.js";
import type { Side } from "../sides.js";
import { type Difference, except } from "./differences.js";
import { type EffectiveChanges, effectiveChanges } from "./ignored-changes.js";
import { differencesOf } from "./responses.js";

/** A round with the differences between its two responses. */
export type ComparedRound = Round & EffectiveChanges;

export function compareRound(round: Round, { style }: Sample): ComparedRound {
  const { observed, old, new: next } = round;
  const isAlike = (old.failure === null) === (next.failure === null);
  const differences = differencesOf(
    isAlike ? old.response : failureOf(old.failure),
    isAlike ? next.response : failureOf(next.failure),
  );
  return {
    ...round,
    ...effectiveChanges(differences, observed, style),
  };
}

/**
 * The differences between one module's responses in two rounds, except values that the module only
 * copied from the requests.
 */
export function driftOf(side: Side, a: Round, b: Round): Difference[] {
  const drift = differencesOf(a[side].response, b[side].response);
  return drift.length === 0
    ? []
    : except(drift, differencesOf(a.given, b.given));
}
