import type { PolicyLayer } from "./actions.js";

/** How rules are written so that their lines stay as they are. */
const ADVICE = {
  composition: 'write "compositionPolicy: |"',
  operator: 'write it behind "|" in its ConfigMap, not behind ">"',
} as const satisfies Record<PolicyLayer, string>;

/**
 * What is wrong with a policy whose lines were joined, or null. YAML's `>` does that, and a comment
 * then swallows the rules behind it: a `forbid` falls away, and nobody hears of it.
 *
 * A rule that has its comment to itself, and that comment its line, was commented out.
 */
export function foldedProblem(text: string, layer: PolicyLayer): string | null {
  const start = swallowedRule(text);
  if (start === null) return null;
  const line = text.slice(0, start).split("\n").length;
  return `line ${line}: a rule follows "//" and is treated as a comment: the text was probably folded, ${ADVICE[layer]}; to comment out a rule, put it on its own line`;
}

const STRING = /"(?:[^"\\]+|\\[^])*"?/g;

/** As Cedar reads them: a comment ends with its line, and a line with either of two characters. */
const TOKEN = new RegExp(
  `(?<lineEnd>[\\r\\n])|(?<comment>//[^\\r\\n]*)|${STRING.source}|[^\\s"/]+|/`,
  "g",
);

/** Where a comment starts that has a whole rule in it, and something else on its line. */
function swallowedRule(text: string): number | null {
  let isBehindCode = false;
  for (const { groups, index } of text.matchAll(TOKEN)) {
    const comment = groups?.["comment"];
    if (comment === undefined) isBehindCode = groups?.["lineEnd"] === undefined;
    else if (hasRule(comment) && (isBehindCode || !isOneRule(comment)))
      return index;
  }
  return null;
}

const RULE_HEAD = /\b(?:permit|forbid)\s*\(/g;

/** The words of a rule's head tell it from other sentences that permit or forbid. */
function hasRule(comment: string): boolean {
  const upToEnd = comment.slice(0, comment.lastIndexOf(";") + 1);
  const head = upToEnd.search(RULE_HEAD);
  return (
    head !== -1 && /\b(?:principal|action|resource)\b/.test(upToEnd.slice(head))
  );
}

/** Whether nothing but a rule, with its annotations, is in a comment. */
function isOneRule(comment: string): boolean {
  const bare = comment.replace(STRING, '""').replace(/\s+/g, " ");
  return (
    /^[/ ]+(?:@ ?\w+ ?(?:\( ?"" ?\) ?)?)*(?:permit|forbid) ?\([^;]*;[/ ]*$/.test(
      bare,
    ) && bare.match(RULE_HEAD)?.length === 1
  );
}
