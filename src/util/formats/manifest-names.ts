const SEGMENT = "[a-z0-9]+(?:[._-][a-z0-9]+)*";

/** The syntax of an alias in a signed module manifest, and of `--reserved-alias`. */
export const segmentSyntax = {
  pattern: new RegExp(`^${SEGMENT}$`, "u"),
  expected:
    "lower-case letters and digits, with single '.', '_' or '-' between them",
} as const;

/** The syntax of a name in a signed module manifest, and of `--host-coordinate`. */
export const nameSyntax = {
  pattern: new RegExp(`^${SEGMENT}(?:/${SEGMENT})*$`, "u"),
  expected:
    "lower-case letters and digits, with single '.', '_', '-' or '/' between them",
} as const;
