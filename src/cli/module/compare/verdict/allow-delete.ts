/** `--allow-delete` accepts the loss of resources whose names in the pipeline match a pattern. */
import { RE2JS } from "re2js";

import { quoted } from "../../../../common/errors.js";
import { type Effect, type Finding, isDestructive } from "./finding.js";

export function isAccepted(name: string, patterns: readonly string[]): boolean {
  return patterns.some((pattern) => matchesPattern(name, pattern));
}

export function acceptLosses(
  finding: Finding,
  patterns: readonly string[],
): Finding {
  const effects = (finding.effects ?? []).map((one): Effect =>
    isDestructive(one) && isAccepted(one.name, patterns)
      ? { ...one, accepted: true }
      : one,
  );
  return { ...finding, effects };
}

export function unusedPatternNotes(
  findings: readonly Finding[],
  patterns: readonly string[],
): string[] {
  const losses = findings.flatMap(({ effects = [] }) =>
    effects.filter(isDestructive),
  );
  return patterns
    .filter(
      (pattern) => !losses.some(({ name }) => matchesPattern(name, pattern)),
    )
    .map(
      (pattern) =>
        `--allow-delete ${quoted(pattern, 300)} matches no lost resource, so you can remove it`,
    );
}

/** `*` matches any text. RE2 keeps a module's long names from making that slow. */
function matchesPattern(name: string, pattern: string): boolean {
  const source = pattern
    .split("*")
    .map((part) => RE2JS.quote(part))
    .join(".*");
  return RE2JS.compile(source, RE2JS.DOTALL).matches(name);
}
