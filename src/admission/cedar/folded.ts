import type { PolicyLayer } from "./actions.js";

/** How to write a policy in YAML so that its line breaks are kept. */
const ADVICE = {
  composition: 'write "compositionPolicy: |"',
  operator: 'use "|" instead of ">" in its ConfigMap',
} as const satisfies Record<PolicyLayer, string>;

/**
 * Detects a policy whose lines were joined by a YAML folded scalar (`>`). A comment then swallows
 * the rules after it, silently dropping a `forbid`. Returns the error message, or null.
 *
 * A comment that is alone on its line and contains only one rule is taken as deliberate.
 */
export function foldedProblem(text: string, layer: PolicyLayer): string | null {
  const start = swallowedRule(text);
  if (start === null) return null;
  const line = text.slice(0, start).split("\n").length;
  return `line ${line}: a rule follows "//" and is treated as a comment: the text was probably folded, ${ADVICE[layer]}; to comment out a rule, put it on its own line`;
}

const STRING = /"[^"\\]*(?:\\[^][^"\\]*)*"?/g;

/** Tokenizes like Cedar: a comment runs to the end of its line, and either CR or LF ends a line. */
const TOKEN = new RegExp(
  `(?<lineEnd>[\\r\\n])|(?<comment>//[^\\r\\n]*)|${STRING.source}|[^\\s"/]+|/`,
  "g",
);

/**
 * Returns the offset of the first comment that contains a whole rule and shares its line with other
 * text.
 */
function swallowedRule(text: string): number | null {
  let isAfterCode = false;
  for (const { groups, index } of text.matchAll(TOKEN)) {
    const comment = groups?.["comment"];
    if (comment === undefined) isAfterCode = groups?.["lineEnd"] === undefined;
    else if (hasRule(comment) && (isAfterCode || !isOneRule(comment)))
      return index;
  }
  return null;
}

const RULE_HEAD = /\b(?:permit|forbid)\s*\(/g;

/**
 * Looks for `principal`, `action` or `resource`, to distinguish a rule from prose that uses
 * "permit" or "forbid".
 */
function hasRule(comment: string): boolean {
  const upToEnd = comment.slice(0, comment.lastIndexOf(";") + 1);
  const head = upToEnd.search(RULE_HEAD);
  return (
    head !== -1 && /\b(?:principal|action|resource)\b/.test(upToEnd.slice(head))
  );
}

/** Whether a comment contains only one rule and its annotations. */
function isOneRule(comment: string): boolean {
  const bare = comment.replace(STRING, '""').replace(/\s+/g, " ");
  return (
    /^[/ ]+(?:@ ?\w+ ?(?:\( ?"" ?\) ?)?)*(?:permit|forbid) ?\([^;]*;[/ ]*$/.test(
      bare,
    ) && bare.match(RULE_HEAD)?.length === 1
  );
}
