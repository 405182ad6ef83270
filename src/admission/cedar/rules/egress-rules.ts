/**
 * Adapts a policy's `forbid` rules to an HTTP request that a module sends.
 *
 * A policy is written for egress rules, so `context.path == "/v1"` names a path prefix, and
 * `resource == HostPattern::"*.example.com"` a pattern. Compared exactly with a request, neither would
 * match: a `when` would forbid too little, and an `unless` too much. Each such test is therefore
 * replaced by one for the requests that the prefix or pattern covers. Any other comparison holds if it
 * holds for the request or for the granted rule.
 */
import assert from "node:assert";

import type { PolicyJson } from "@cedar-policy/cedar-wasm";

import type { Cedar } from "../cedar.js";
import { normalizePath, sentRequestUid } from "../sent-request.js";
import type { Expression, Operands, Pattern } from "./expression.js";
import { jsonOf, objectsIn } from "./rule-parts.js";
import { actionsNamedBy, inTextOrder, isForEveryAction } from "./structure.js";

/**
 * Selects the rules that evaluate a sent request, keyed by their Cedar IDs: the `forbid` rules that
 * can apply, and one `permit` for everything, because the request's egress rule is already granted.
 */
export function sentRequestRules(
  cedar: Cedar,
  text: string,
): Record<string, PolicyJson | string> {
  const parts = cedar.policySetTextToParts(text);
  assert(parts.type === "success", "a validated policy failed to parse");
  const rules: Record<string, PolicyJson | string> = {
    [`policy${parts.policies.length}`]: "permit (principal, action, resource);",
  };
  for (const [position, ruleText] of inTextOrder(parts.policies).entries()) {
    if (!ruleText.includes("forbid")) continue;
    const rule = jsonOf(cedar, ruleText);
    if (!mayForbidEgress(rule)) continue;
    // Cedar's JSON format cannot express every rule, such as one with a very large integer.
    const needsAdapting = forbidsByPath(rule) || hasAsterisk(rule);
    rules[`policy${position}`] = needsAdapting ? adaptRule(rule) : ruleText;
  }
  return rules;
}

/** Whether a rule is a `forbid` that may depend on the path of a request. */
export function forbidsByPath(rule: PolicyJson): boolean {
  if (!mayForbidEgress(rule)) return false;
  const parts: Expression[] = [...objectsIn(rule.conditions)];
  const contexts = parts.filter((part) => part.Var === "context");
  // What remains of `contexts` reads the path, or compares the whole context with a record.
  const otherReads = (parts as { left?: Expression; attr?: unknown }[]).filter(
    ({ attr, left }) =>
      left?.Var === "context" && attr !== undefined && attr !== "path",
  );
  return contexts.length > otherReads.length;
}

/** Whether a rule has a literal `*`, with which it may name a host pattern. */
function hasAsterisk(rule: PolicyJson): boolean {
  return [...objectsIn([rule.resource, rule.conditions])]
    .flatMap((part): unknown[] => Object.values(part))
    .some((value) => typeof value === "string" && value.includes("*"));
}

function mayForbidEgress(rule: PolicyJson): boolean {
  return (
    rule.effect === "forbid" &&
    (isForEveryAction(rule) || actionsNamedBy(rule).includes("grantEgress"))
  );
}

function adaptRule(rule: PolicyJson): PolicyJson {
  const conditions = rule.conditions.map(({ kind, body }) => ({
    kind,
    body: adapt(body as Expression, kind === "unless"),
  }));
  const { resource } = rule;
  if (resource.op !== "==" || !("entity" in resource))
    return { ...rule, conditions } as PolicyJson;
  const entity = { Value: { __entity: resource.entity } };
  const body = equals({ Var: "resource" }, entity, false);
  return {
    ...rule,
    resource: { op: "All" },
    conditions: [{ kind: "when", body }, ...conditions],
  } as PolicyJson;
}

/** @param isException whether a request that passes the test is exempt from the `forbid` */
function adapt(test: Expression, isException: boolean): Expression {
  for (const operator of ["&&", "||"] as const) {
    if (test[operator] === undefined) continue;
    const tests = operandsOf(operator, test);
    return join(
      operator,
      tests.map((one) => adapt(one, isException)),
    );
  }
  const { "!": not, "==": same, "!=": differs, like } = test;
  if (not) return { "!": { arg: adapt(not.arg, !isException) } };
  if (same) return equals(same.left, same.right, isException);
  if (differs)
    return { "!": { arg: equals(differs.left, differs.right, !isException) } };
  if (like && isAttribute(like.left, "context", "path"))
    return pathMatches(like.pattern, isException);
  if (like ?? test.contains ?? test.containsAll ?? test.containsAny)
    return join("||", [
      orForGrantedRule(test, isException),
      ...alternativesOf(test).flatMap(
        ({ left, right }) => coveredBy(left, right, isException) ?? [],
      ),
    ]);
  const branches = test["if-then-else"];
  if (branches === undefined) return test;
  return {
    "if-then-else": {
      if: adapt(branches.if, isException),
      then: adapt(branches.then, isException),
      else: adapt(branches.else, isException),
    },
  };
}

/** Splits a test for membership in a listed set into equalities, of which one must hold. */
function alternativesOf({
  contains,
  containsAll,
  containsAny,
}: Expression): Operands[] {
  const sets = containsAll ?? containsAny;
  const members = (contains ?? sets)?.left.Set ?? [];
  const wanted = contains ? [contains.right] : (sets?.right.Set ?? []);
  const isOneMember =
    wanted.length === 1 || (containsAny !== undefined && members.length === 1);
  if (!isOneMember) return [];
  return members.flatMap((left) => wanted.map((right) => ({ left, right })));
}

function equals(
  left: Expression,
  right: Expression,
  isException: boolean,
): Expression {
  return (
    coveredBy(left, right, isException) ??
    orForGrantedRule({ "==": { left, right } }, isException)
  );
}

/** Replaces an equality with a literal path prefix or host pattern; null for any other equality. */
function coveredBy(
  left: Expression,
  right: Expression,
  isException: boolean,
): Expression | null {
  const [subject, { Value: value }] =
    left.Value === undefined ? [left, right] : [right, left];
  const text =
    typeof value === "string"
      ? value
      : (value as { __entity?: { id: string } } | undefined)?.__entity?.id;
  if (text === undefined) return null;
  if (isAttribute(subject, "context", "path"))
    return pathMatches([{ Literal: text }], isException);
  const isHost =
    subject.Var === "resource" || isAttribute(subject, "resource", "host");
  if (!isHost || !text.startsWith("*.")) return null;
  return { contains: { left: sent("hostPatterns"), right: { Value: text } } };
}

/**
 * Also applies a comparison to the granted rule, so that an exception that admits the rule admits its
 * requests. Only direct operands are replaced: a condition inside one must still see the request.
 */
function orForGrantedRule(test: Expression, isException: boolean): Expression {
  const [[operator, operands]] = Object.entries(test) as [
    [string, { left: Expression; right?: Expression }],
  ];
  const { left, right } = operands;
  const compare = (valueOf: (operand: Expression) => Expression) => ({
    [operator]: {
      ...operands,
      left: valueOf(left),
      ...(right && { right: valueOf(right) }),
    },
  });
  const forRequest = compare((one) => adapt(one, isException));
  const both = right ? [left, right] : [left];
  // `coveredBy` handles literals.
  if (!both.some(grantedValueOf) || both.some(isLiteral)) return forRequest;
  const forRule = compare(
    (one) => grantedValueOf(one) ?? adapt(one, isException),
  );
  return join("||", [forRequest, forRule]);
}

/** Returns the granted rule's counterpart of a value that describes the request. */
function grantedValueOf(value: Expression): Expression | undefined {
  if (isAttribute(value, "resource", "host")) return sent("grantedHost");
  if (isAttribute(value, "context", "path")) return sent("pathPrefix");
  if (value.Var === "resource") return sent("grantedResource");
  return value.Var === "context" ? sent("grantedContext") : undefined;
}

/**
 * Tests whether the path, or a prefix of whole segments, matches a pattern. A restriction also
 * applies to other spellings of the path, but an exception only to the path as written.
 */
function pathMatches(pattern: Pattern, isException: boolean): Expression {
  const texts = textsOf(pattern);
  const [first = "", ...rest] = texts;
  // These prefixes cover every path, so a rule names them to demand a narrower prefix.
  if (rest.length === 0 && (first === "" || first === "/"))
    return join("||", [
      { like: { left: sent("pathPrefix"), pattern } },
      { like: { left: sent("path"), pattern: [{ Literal: `${first}/` }] } },
    ]);
  const asWritten = covers(sent("path"), texts);
  if (isException) return asWritten;
  // An escape or `;` beside a wildcard is itself what the rule looks for.
  const normalized = [
    first.includes(";") || !first.startsWith("/")
      ? first
      : normalizePath(first),
    ...rest,
  ].map((text) => text.toLowerCase());
  return join("||", [asWritten, covers(sent("normalizedPath"), normalized)]);
}

/** Splits a pattern at its wildcards. */
function textsOf(pattern: Pattern): string[] {
  const texts: string[] = [];
  let text = "";
  for (const part of pattern) {
    if (part === "Wildcard") texts.push(text);
    text = part === "Wildcard" ? "" : text + part.Literal;
  }
  return [...texts, text];
}

/** @param path ends with an added `/` */
function covers(path: Expression, texts: readonly string[]): Expression {
  const pattern = texts
    .flatMap((text): Pattern => ["Wildcard", { Literal: text }])
    .slice(1);
  const below: Pattern = texts.at(-1)?.endsWith("/")
    ? ["Wildcard", { Literal: "/" }]
    : [{ Literal: "/" }, "Wildcard"];
  return { like: { left: path, pattern: [...pattern, ...below] } };
}

function sent(attr: string): Expression {
  return { ".": { left: { Value: { __entity: sentRequestUid } }, attr } };
}

function isLiteral({ Set: members, Value: value }: Expression): boolean {
  return members?.every(isLiteral) ?? value !== undefined;
}

function isAttribute(test: Expression, owner: string, attr: string): boolean {
  return test["."]?.left.Var === owner && test["."].attr === attr;
}

function operandsOf(operator: "&&" | "||", test: Expression): Expression[] {
  const operands = test[operator];
  if (operands === undefined) return [test];
  return [operands.left, operands.right].flatMap((one) =>
    operandsOf(operator, one),
  );
}

/** Builds a balanced tree, because Cedar refuses JSON with more than about 60 nested operators. */
function join(operator: "&&" | "||", tests: readonly Expression[]): Expression {
  const [first] = tests;
  assert(first, "expected an operand");
  if (tests.length === 1) return first;
  const middle = Math.floor(tests.length / 2);
  const left = join(operator, tests.slice(0, middle));
  return { [operator]: { left, right: join(operator, tests.slice(middle)) } };
}
