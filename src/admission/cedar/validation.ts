import type { PolicyJson, ValidationError } from "@cedar-policy/cedar-wasm";

import type { Parsed } from "../../common/ports.js";
import { identityAttributes } from "./actions.js";
import type { Cedar } from "./cedar.js";
import { cedarMessage } from "./cedar-message.js";
import { jsonOf, objectsIn } from "./rules/rule-parts.js";
import { policySchema, policySchemaWithoutRepository } from "./schema.js";
import { inTextOrder } from "./rules/structure.js";

/**
 * The maximum number of rules in a policy. Each rule costs Cedar about 1 ms, and 1 MB of typical
 * rules stays below the limit.
 */
const maxRules = 10_000;

export const maxWarnings = 32;

export interface ValidPolicy {
  /** In text order. */
  readonly rules: readonly PolicyJson[];
  readonly ruleTexts: readonly string[];
  /** Warnings about rules that never apply, one line each. */
  readonly warnings: readonly string[];
  /** The positions of all rules that never apply. */
  readonly inert: ReadonlySet<number>;
  /** The keys of `context.labels` that the policy's schema declares. */
  readonly selectorLabels: readonly string[];
}

/**
 * Checks that a policy parses, has no templates and matches the schema. Returns its parsed rules,
 * or Cedar's error message.
 */
export function validatePolicy(
  cedar: Cedar,
  text: string,
): Parsed<ValidPolicy> {
  const parts = cedar.policySetTextToParts(text);
  if (parts.type === "failure")
    return parseError(cedarMessage(parts.errors, text));
  const [template] = parts.policy_templates;
  if (template !== undefined)
    return parseError(templateError(cedar, text, template));
  if (parts.policies.length > maxRules) {
    return parseError(
      `expected at most ${maxRules} rules, got ${parts.policies.length}`,
    );
  }
  const selectorLabels = selectorLabelsIn(cedar, parts.policies);
  const checked = cedar.validate({
    schema: policySchema(selectorLabels, mayReadIdentity(text)),
    policies: { staticPolicies: text },
    validationSettings: { mode: "strict" },
  });
  if (checked.type === "failure")
    return parseError(cedarMessage(checked.errors, text));
  const { validationErrors, validationWarnings } = checked;
  if (validationErrors.length > 0) {
    const errors = validationErrors.map(({ error }) => error);
    return parseError(cedarMessage(errors, text));
  }
  const ruleTexts = inTextOrder(parts.policies);
  const rules = ruleTexts.map((rule) => jsonOf(cedar, rule));
  const reports = inertRules(cedar, text, selectorLabels, validationWarnings);
  const lines = reports
    .slice(0, maxWarnings)
    .map(({ error }) => cedarMessage([error], text));
  const warnings = [...new Set(lines)];
  const inert = new Set(
    reports.map(({ policyId }) => Number(policyId.slice("policy".length))),
  );
  return {
    kind: "ok",
    value: { rules, ruleTexts, warnings, inert, selectorLabels },
  };
}

/** Returns the IDs of the rules that never apply. Rules with type errors are skipped. */
export function inertRuleIds(
  cedar: Cedar,
  rules: Record<string, string>,
  selectorLabels: readonly string[],
): Set<string> {
  const checked = cedar.validate({
    schema: policySchema(selectorLabels),
    policies: { staticPolicies: rules },
    validationSettings: { mode: "strict" },
  });
  const warnings = checked.type === "success" ? checked.validationWarnings : [];
  const reports = inertRules(cedar, rules, selectorLabels, warnings);
  return new Set(reports.map(({ policyId }) => policyId));
}

/**
 * Parses a template as a static rule, to get Cedar's error about the slot that makes it a template.
 */
function templateError(cedar: Cedar, text: string, template: string): string {
  const result = cedar.policyToJson(template);
  if (result.type === "success") return "expected a rule, got a template";
  const start = text.indexOf(template);
  // The same text may also occur in a comment, and Cedar does not report which occurrence is the
  // template.
  const isOnlyOne = text.lastIndexOf(template) === start;
  return cedarMessage(
    result.errors,
    isOnlyOne ? text : null,
    Buffer.byteLength(text.slice(0, start)),
  );
}

/** A Kubernetes label key, with an optional DNS prefix and slash. */
const LABEL_KEY =
  /^(?=.{1,317}$)(?:[a-z0-9][a-z0-9.-]*\/)?[A-Za-z0-9](?:[\w.-]*[A-Za-z0-9])?$/u;

/**
 * Collects the keys of `context.labels` to declare in the schema: every attribute name in the rules
 * that is a valid label key. Extra keys are harmless, because only a rule that names a key can read
 * it.
 * @param rules from a policy that parses
 */
function selectorLabelsIn(cedar: Cedar, rules: readonly string[]): string[] {
  const keys = new Set<string>();
  for (const rule of rules) {
    if (!mayReadLabels(rule)) continue;
    for (const part of objectsIn(jsonOf(cedar, rule).conditions)) {
      // `attr` is a path in a `has` expression.
      const { attr } = part as { attr?: string | readonly string[] };
      for (const name of [attr ?? []].flat())
        if (LABEL_KEY.test(name)) keys.add(name);
    }
  }
  return [...keys];
}

/**
 * A cheap text prefilter for rules that read labels. It has no false negatives, because only an
 * escape sequence can hide an attribute name from a text search.
 */
function mayReadLabels(rule: string): boolean {
  return rule.includes("labels") || rule.includes("\\");
}

/** Like {@link mayReadLabels}, for the attributes that describe a composed object. */
function mayReadIdentity(text: string): boolean {
  return [...identityAttributes, "\\"].some((name) => text.includes(name));
}

/**
 * Returns Cedar's reports about rules that apply neither with nor without `context.repository`.
 * @param selectorLabels the keys of `context.labels` that the schema declares
 * @param warnings Cedar's validation warnings for the schema that includes `context.repository`
 */
function inertRules(
  cedar: Cedar,
  staticPolicies: string | Record<string, string>,
  selectorLabels: readonly string[],
  warnings: readonly ValidationError[],
): ValidationError[] {
  const impossible = warnings.filter(isImpossibleRuleWarning);
  if (impossible.length === 0) return [];
  const checked = cedar.validate({
    schema: policySchemaWithoutRepository(selectorLabels),
    policies: { staticPolicies },
    validationSettings: { mode: "strict" },
  });
  if (checked.type === "failure") return [];
  const inertWithout = new Set(
    [
      ...checked.validationErrors,
      ...checked.validationWarnings.filter(isImpossibleRuleWarning),
    ].map(({ policyId }) => policyId),
  );
  return impossible.filter(({ policyId }) => inertWithout.has(policyId));
}

export function isImpossibleRuleWarning({ error }: ValidationError): boolean {
  return /policy is impossible|unable to find an applicable action/u.test(
    error.message,
  );
}

function parseError(message: string): { kind: "error"; message: string } {
  return { kind: "error", message };
}
