/** The values that one field has in repeated calls of both versions. */
import { isDeepStrictEqual } from "node:util";

import type { Call } from "../../run/rounds.js";
import { type Both, mapSides, type Side, SIDES } from "../../sides.js";

export interface Observation<T> {
  readonly value: T;
  readonly call: Call;
}

/** Both sides have the same number of ordinary calls. Only a module has restarts. */
export type Observations<T> = Both<readonly Observation<T>[]>;

export function mapValues<T, U>(
  observations: Observations<T>,
  map: (value: T, side: Side) => U,
): Observations<U> {
  return mapSides(observations, (all, side) =>
    all.map(({ call, value }) => ({ call, value: map(value, side) })),
  );
}

export function callsOf<T>(observations: Observations<T>): Observations<T> {
  return mapSides(observations, (all) =>
    all.filter(({ call }) => !call.isRestart),
  );
}

export function restartsOf<T>(observations: Observations<T>): Observations<T> {
  return mapSides(observations, (all) =>
    all.filter(({ call }) => call.isRestart),
  );
}

export function valuesOf<T>(observations: Observations<T>): Both<T[]> {
  return mapSides(observations, (all) => all.map(({ value }) => value));
}

export function allValues<T>(observations: Observations<T>): T[] {
  return [...observations.old, ...observations.new].map(({ value }) => value);
}

/** The sides whose own values are not all equal. */
export function varyingSides(observations: Observations<unknown>): Side[] {
  const values = valuesOf(observations);
  return SIDES.filter((side) => !areEqual(values[side]));
}

export function areEqual([first, ...others]: readonly unknown[]): boolean {
  return others.every((one) => isDeepStrictEqual(first, one));
}
