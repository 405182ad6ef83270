/**
 * Every test secret contains this marker, so that one search finds any leak: passwords, tokens,
 * keys, Docker configs and URL queries.
 */
export const PLANTED_SECRET = "hunter2";

/**
 * The encoding of a leaked secret. Private keys come from openssl, so they are matched by their PEM
 * header.
 */
export type SecretForm =
  "text" | "base64" | "hex" | "decimal bytes" | "private key";

export interface SecretFinding {
  readonly form: SecretForm;
  /** In bytes. */
  readonly offset: number;
  readonly length: number;
}

/** Finds the planted secrets in program output, sorted by offset. */
export function findPlantedSecrets(
  output: string | Uint8Array,
): SecretFinding[] {
  // Latin-1 has one character per byte, so offsets are in bytes.
  const text = Buffer.from(output).toString("latin1");
  return PATTERNS.flatMap(({ form, pattern }) =>
    Array.from(text.matchAll(pattern), ({ index, 0: { length } }) => ({
      form,
      offset: index,
      length,
    })),
  ).sort((a, b) => a.offset - b.offset);
}

/** Replaces every planted secret with `***`. */
export function maskPlantedSecrets(text: string): string {
  return PATTERNS.reduce(
    (rest, { pattern }) => rest.replace(pattern, "***"),
    text,
  );
}

const BYTES = Array.from(Buffer.from(PLANTED_SECRET));

const PATTERNS: readonly { form: SecretForm; pattern: RegExp }[] = [
  // Neither JSON nor URL encoding changes the marker.
  { form: "text", pattern: new RegExp(PLANTED_SECRET, "gi") },
  { form: "base64", pattern: new RegExp(base64Parts().join("|"), "g") },
  {
    form: "hex",
    // Also matches a Buffer printed by `inspect`.
    pattern: new RegExp(
      BYTES.map((byte) => byte.toString(16)).join("[\\s:]?"),
      "gi",
    ),
  },
  {
    form: "decimal bytes",
    // Matches a Buffer or Uint8Array in JSON, and a Rust Vec.
    pattern: new RegExp(
      `(?<!\\d)${BYTES.join(String.raw`,\s*(?:"\d+":\s*)?`)}(?!\\d)`,
      "g",
    ),
  },
  { form: "private key", pattern: /-----BEGIN [A-Z ]*PRIVATE KEY-----/g },
];

/**
 * The base64 characters that depend only on the marker, for each of the three byte alignments and
 * both alphabets.
 */
function base64Parts(): string[] {
  const parts = [0, 1, 2].flatMap((offset) => {
    const bytes = [...Array<number>(offset).fill(0), ...BYTES];
    const first = Math.ceil((offset * 8) / 6);
    const end = Math.floor((bytes.length * 8) / 6);
    return (["base64", "base64url"] as const).map((alphabet) =>
      Buffer.from(bytes).toString(alphabet).slice(first, end),
    );
  });
  return [...new Set(parts)].map((part) => part.replaceAll("+", "\\+"));
}
