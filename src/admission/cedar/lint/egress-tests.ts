/** Evaluates the tests of an egress rule's host and path, while the rest of the request is unknown. */
import { hostAncestors, maxLevels } from "../entities.js";
import type { Expression, Pattern } from "../rules/expression.js";

export type Subject = "host" | "path";

/** The known parts of an egress rule or request. */
export interface Target extends Readonly<Partial<Record<Subject, string>>> {
  /** In a `forbid`, a test that matches a prefix of a request's path matches the request. */
  readonly isRequest?: boolean;
}

/** A comparison of the host or path with literals. */
export interface EgressTest {
  readonly subject: Subject;
  /** The literals. A pattern is split at its wildcards. */
  readonly literals: readonly (readonly string[])[];
  matches(value: string): boolean;
}

/** Returns undefined if the result depends on something unknown. */
export function evaluate(
  test: Expression,
  target: Target,
): boolean | undefined {
  const not = (value: boolean | undefined) =>
    value === undefined ? undefined : !value;
  if (typeof test.Value === "boolean") return test.Value;
  if (test["!"]) return not(evaluate(test["!"].arg, target));
  if (test["!="]) return not(evaluate({ "==": test["!="] }, target));

  const pair = test["&&"] ?? test["||"];
  if (pair) {
    const decisive = test["||"] !== undefined;
    const results = [pair.left, pair.right].map((one) => evaluate(one, target));
    if (results.includes(decisive)) return decisive;
    return results.includes(undefined) ? undefined : !decisive;
  }

  const choice = test["if-then-else"];
  if (choice) {
    const condition = evaluate(choice.if, target);
    if (condition !== undefined)
      return evaluate(condition ? choice.then : choice.else, target);
    const result = evaluate(choice.then, target);
    return result === evaluate(choice.else, target) ? result : undefined;
  }

  const egressTest = egressTestOf(test);
  return egressTest ? matchesTarget(egressTest, target) : undefined;
}

/** Returns undefined if the test's subject is unknown. */
export function matchesTarget(
  test: EgressTest,
  target: Target,
): boolean | undefined {
  const value = target[test.subject];
  if (value === undefined) return undefined;
  const covering =
    target.isRequest && test.subject === "path" ? prefixesOf(value) : [];
  return [value, ...covering.filter((prefix) => prefix.length > 1)].some(
    (one) => test.matches(one),
  );
}

/** Lists the path prefixes that cover a path, with and without their last slash. */
export function prefixesOf(path: string): string[] {
  return [...path.matchAll(/\//gu)]
    .slice(0, maxLevels)
    .flatMap(({ index }) => [path.slice(0, index), path.slice(0, index + 1)]);
}

/** Returns null for any other expression. `!=` is read as `==`. */
export function egressTestOf(test: Expression): EgressTest | null {
  const { like } = test;
  if (like) {
    const subject = subjectOf(like.left);
    const texts = textsOf(like.pattern);
    return (
      subject && {
        subject,
        literals: [texts],
        matches: (value) => isLike(value, texts),
      }
    );
  }
  const operands = test["=="] ?? test["!="] ?? test.contains ?? test.in;
  if (operands === undefined) return null;
  const { left, right } = operands;
  const subject = subjectOf(left) ?? subjectOf(right);
  const literals = literalsOf(subjectOf(left) ? right : left);
  if (subject === null || literals === null) return null;
  const namesOf = (value: string) =>
    test.in ? [value, ...(hostAncestors(value) ?? [])] : [value];
  return {
    subject,
    literals: literals.map((literal) => [literal]),
    matches: (value) => namesOf(value).some((name) => literals.includes(name)),
  };
}

function subjectOf({ Var: name, ".": access }: Expression): Subject | null {
  const path = access ? `${access.left.Var}.${access.attr}` : name;
  if (path === "resource" || path === "resource.host") return "host";
  return path === "context.path" ? "path" : null;
}

/** The strings or entity IDs of a literal or a set of literals; null for anything else. */
function literalsOf(expression: Expression): string[] | null {
  const literals = (expression.Set ?? [expression]).map(({ Value: value }) =>
    typeof value === "string"
      ? value
      : (value as { __entity?: { id: string } } | undefined)?.__entity?.id,
  );
  return literals.every((literal) => literal !== undefined) ? literals : null;
}

function textsOf(pattern: Pattern): string[] {
  return pattern
    .map((part) => (part === "Wildcard" ? "\0" : part.Literal))
    .join("")
    .split("\0");
}

function isLike(
  value: string,
  [first = "", ...rest]: readonly string[],
): boolean {
  const last = rest.pop();
  if (last === undefined) return value === first;
  if (!value.startsWith(first)) return false;
  let end = first.length;
  for (const text of rest) {
    const start = value.indexOf(text, end);
    if (start === -1) return false;
    end = start + text.length;
  }
  return value.slice(end).endsWith(last);
}
