/** The tests of an egress `permit` for the two path prefixes that cover every path: "" and "/". */
import { isDeepStrictEqual } from "node:util";

import type { Expression } from "../rules/expression.js";
import { objectsIn } from "../rules/rule-parts.js";
import { attributeOf, exactOperands } from "./comparisons.js";
import { type Conjunct, negated, whenMet } from "./conjuncts.js";

const WIDEST_PREFIXES: readonly unknown[] = ["", "/"];

/** Returns the prefixes that a test compares the path with; null if it compares anything else. */
export function widestPrefixesIn(test: Expression): unknown[] | null {
  const [operands] = exactOperands(test);
  if (operands === undefined) return null;
  const values = [operands.left, operands.right]
    .flatMap((operand) => operand.Set ?? [operand])
    .filter((operand) => attributeOf(operand) !== "context.path")
    .map(({ Value }) => Value);
  return values.every((one) => WIDEST_PREFIXES.includes(one)) ? values : null;
}

export function testsRoot(test: Expression): boolean {
  return readsPath(test) && (widestPrefixesIn(test)?.includes("/") ?? false);
}

/**
 * Whether a manifest without a prefix gets nothing that one with the prefix "/" does not get. Otherwise
 * an exception for "/" has no effect, because a missing prefix is "".
 */
export function keepsOutMissingPrefix(conjuncts: readonly Conjunct[]): boolean {
  const remaining = (prefix: string) =>
    conjuncts
      .map((one) => withPrefix(whenMet(one), prefix))
      .filter((test) => test !== true);
  const missing = remaining("");
  if (missing.includes(false)) return true;
  const isUndecided = objectsIn(missing).some(testsRoot);
  return !isUndecided && isDeepStrictEqual(missing, remaining("/"));
}

/** Decides the tests for the widest prefixes, and returns what remains of a condition. */
function withPrefix(test: Expression, prefix: string): Expression | boolean {
  for (const [operator, decisive] of [
    ["&&", false],
    ["||", true],
  ] as const) {
    const pair = test[operator];
    if (pair === undefined) continue;
    const [left, right] = [
      withPrefix(pair.left, prefix),
      withPrefix(pair.right, prefix),
    ];
    if (left === decisive || right === decisive) return decisive;
    if (typeof left === "boolean") return right;
    return typeof right === "boolean" ? left : { [operator]: { left, right } };
  }
  if (test["!"] ?? test["!="]) {
    const inner = withPrefix(negated(test), prefix);
    return typeof inner === "boolean" ? !inner : negated(inner);
  }
  const isMembership = (test["=="] ?? test.contains) !== undefined;
  const prefixes =
    isMembership && readsPath(test) ? widestPrefixesIn(test) : null;
  return prefixes === null ? test : prefixes.includes(prefix);
}

function readsPath(test: Expression): boolean {
  return objectsIn(test).some((part) => attributeOf(part) === "context.path");
}
