/** Redacts every text of a finding that a function can influence. */
import type { FieldLocation } from "../diff/differences.js";
import type { Redact } from "../redaction.js";
import type { Finding } from "./finding.js";

export function redactFinding(finding: Finding, redact: Redact): Finding {
  const {
    differences,
    effects = [],
    failure,
    generated,
    notes,
    reason,
    unstable,
  } = finding;
  const hasSecret = (value: unknown): boolean =>
    typeof value === "string"
      ? redact(value) !== value
      : Object.entries(value ?? {})
          .flat()
          .some(hasSecret);
  const redactLocation = <T extends FieldLocation>(one: T): T => {
    const field = one.field && redact(one.field);
    return {
      ...one,
      name: one.name && redact(one.name),
      kind: one.kind && redact(one.kind),
      field,
      // A secret may span several keys.
      path: field === one.field ? one.path : [field],
    };
  };
  return {
    ...finding,
    reason: reason === null ? null : redact(reason),
    failure: typeof failure === "string" ? redact(failure) : null,
    notes: notes.map((note) => redact(note)),
    differences: differences.map((one) => ({
      ...redactLocation(one),
      ...(one.reason !== undefined && { reason: redact(one.reason) }),
      ...(one.reorderedList && { reorderedList: redact(one.reorderedList) }),
      isSecret: one.isSecret || hasSecret(one.old) || hasSecret(one.new),
    })),
    effects: effects.map(({ detail, kind, name, object, ...rest }) => ({
      ...rest,
      name: redact(name),
      kind: redact(kind),
      object: redact(object),
      detail: redact(detail),
    })),
    ...(unstable && { unstable: unstable.map(redactLocation) }),
    ...(generated && { generated: generated.map(redactLocation) }),
  };
}
