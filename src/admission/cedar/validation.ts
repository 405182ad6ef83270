import type { PolicyJson, ValidationError } from "@cedar-policy/cedar-wasm";

import type { Parsed } from "../../common/ports.js";
import { identityAttributes } from "./actions.js";
import type { Cedar } from "./cedar.js";
import { cedarMessage } from "./cedar-message.js";
import { jsonOf, objectsIn } from "./rule-parts.js";
import { policySchema, policySchemaWithoutRepository } from "./schema.js";
import { inTextOrder } from "./structure.js";

/** Rules that a policy may have. A megabyte of ordinary ones has fewer; each costs Cedar a millisecond. */
const maxRules = 10_000;

const maxWarnings = 32;

/** What Cedar makes of a policy that may be used. */
export interface ValidPolicy {
  /** In the order of the text. */
  readonly rules: readonly PolicyJson[];
  /** About rules that never apply, a line each. */
  readonly warnings: readonly string[];
}

/**
 * Whether a policy parses, has no templates and fits the schema; if so, what Cedar read. A refusal is
 * in Cedar's words.
 */
export function validatePolicy(
  cedar: Cedar,
  text: string,
): Parsed<ValidPolicy> {
  const parts = cedar.policySetTextToParts(text);
  if (parts.type === "failure")
    return refused(cedarMessage(parts.errors, text));
  const [template] = parts.policy_templates;
  if (template !== undefined)
    return refused(objectionToTemplate(cedar, text, template));
  if (parts.policies.length > maxRules) {
    return refused(
      `expected at most ${maxRules} rules, got ${parts.policies.length}`,
    );
  }
  const labelKeys = labelKeysIn(cedar, parts.policies);
  const checked = cedar.validate({
    schema: policySchema(labelKeys, mayReadIdentity(text)),
    policies: { staticPolicies: text },
    validationSettings: { mode: "strict" },
  });
  if (checked.type === "failure")
    return refused(cedarMessage(checked.errors, text));
  const { validationErrors, validationWarnings } = checked;
  if (validationErrors.length > 0) {
    const errors = validationErrors.map(({ error }) => error);
    return refused(cedarMessage(errors, text));
  }
  const rules = inTextOrder(parts.policies).map((rule) => jsonOf(cedar, rule));
  const warnings = inertRules(cedar, text, labelKeys, validationWarnings);
  return { kind: "ok", value: { rules, warnings } };
}

/** What Cedar has against a template when it is asked for as a rule: the slot that makes it one. */
function objectionToTemplate(
  cedar: Cedar,
  text: string,
  template: string,
): string {
  const answer = cedar.policyToJson(template);
  if (answer.type === "success") return "expected a rule, got a template";
  const start = text.indexOf(template);
  // A second one may be in a comment, and Cedar does not say which is the template.
  const isOnlyOne = text.lastIndexOf(template) === start;
  return cedarMessage(
    answer.errors,
    isOnlyOne ? text : null,
    Buffer.byteLength(text.slice(0, start)),
  );
}

/** A label's key, as Kubernetes has it: a DNS name and a slash may come first. */
const LABEL_KEY =
  /^(?=.{1,317}$)(?:[a-z0-9][a-z0-9.-]*\/)?[A-Za-z0-9](?:[\w.-]*[A-Za-z0-9])?$/u;

/**
 * The labels that rules may look at, for the schema: every attribute they name that can be one. One
 * too many changes nothing, since only a rule that names it could read it.
 * @param rules of a text that parses
 */
function labelKeysIn(cedar: Cedar, rules: readonly string[]): string[] {
  const keys = new Set<string>();
  for (const rule of rules) {
    if (!mayReadLabels(rule)) continue;
    for (const part of objectsIn(jsonOf(cedar, rule).conditions)) {
      // `has` takes a path, too.
      const { attr } = part as { attr?: string | readonly string[] };
      for (const name of [attr ?? []].flat())
        if (LABEL_KEY.test(name)) keys.add(name);
    }
  }
  return [...keys];
}

/** Whether a rule may look at labels. Never wrong about no: only an escape can hide a name. */
function mayReadLabels(rule: string): boolean {
  return rule.includes("labels") || rule.includes("\\");
}

/** The same for the attributes that identify a composed object. */
function mayReadIdentity(text: string): boolean {
  return [...identityAttributes, "\\"].some((name) => text.includes(name));
}

/**
 * The rules that Cedar says never apply, a line each. A `forbid` that never applies forbids nothing,
 * which its author cannot have meant.
 * @param labelKeys that the schema declares
 * @param warnings of Cedar's validator, with a repository in every context that may have one
 */
function inertRules(
  cedar: Cedar,
  text: string,
  labelKeys: readonly string[],
  warnings: readonly ValidationError[],
): string[] {
  const never = warnings.filter(isAboutNever);
  if (never.length === 0) return [];
  const checked = cedar.validate({
    schema: policySchemaWithoutRepository(labelKeys),
    policies: { staticPolicies: text },
    validationSettings: { mode: "strict" },
  });
  if (checked.type === "failure") return [];
  const inertWithout = new Set(
    [
      ...checked.validationErrors,
      ...checked.validationWarnings.filter(isAboutNever),
    ].map(({ policyId }) => policyId),
  );
  const inert = never.filter(({ policyId }) => inertWithout.has(policyId));
  const lines = inert.map(({ error }) => cedarMessage([error], text));
  return [...new Set(lines)].slice(0, maxWarnings);
}

function isAboutNever({ error }: ValidationError): boolean {
  return /policy is impossible|unable to find an applicable action/u.test(
    error.message,
  );
}

function refused(message: string): { kind: "error"; message: string } {
  return { kind: "error", message };
}
