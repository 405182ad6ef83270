/** Files of public keys that a flag names. No message has anything of their text. */
import { createHash, createPublicKey, type KeyObject } from "node:crypto";

import { readBoundedFile } from "../../util/bounded-file.js";
import { errorText, escaped } from "../../common/errors.js";
import { asUtf8 } from "../../util/utf8.js";
import { type LoaderError, refuse } from "../error.js";

/** A file, and who named it. */
export interface FlagFile {
  /** What messages call it, such as `--cosign-key (COSIGN_KEY)`. */
  readonly flag: string;
  readonly file: string;
}

/** @throws LoaderError signature-trust-invalid */
export async function readFlagFile(
  one: FlagFile,
  maxBytes: number,
): Promise<string> {
  const { file, flag } = one;
  // Cosign takes the key itself from a variable of that name, and messages name the file.
  if (file.includes("-----BEGIN"))
    throw refuse(
      "signature-trust-invalid",
      `cannot use ${flag}: expected the name of a file, got the text of a key`,
    );
  let text: string;
  try {
    text = asUtf8(await readBoundedFile(file, maxBytes)).toString();
  } catch (cause) {
    throw unusable(one, errorText(cause), cause);
  }
  if (text.trim() === "") throw unusable(one, "it is empty");
  return text;
}

export function unusable(
  { file, flag }: FlagFile,
  reason: string,
  cause?: unknown,
): LoaderError {
  const message = `cannot use ${flag} ${escaped(file, 400)}: ${reason}`;
  return refuse("signature-trust-invalid", message, cause);
}

const MAX_KEYS_BYTES = 256 * 1024;
const PEM_BLOCK =
  /-----BEGIN (?<label>[A-Z0-9 ]+)-----(?<body>[^-]*)-----END \k<label>-----/giu;

/** What a file of keys came to. */
export interface KeyFile<T> {
  readonly text: string;
  readonly keys: readonly T[];
}

/**
 * Reads one or more public keys in PEM, whatever stands between them.
 * @param expected what messages say there should be
 * @param accept what is made of a key; text = what it is, for it will not do
 * @throws LoaderError signature-trust-invalid
 */
export async function readKeyFile<T extends object>(
  one: FlagFile,
  expected: string,
  accept: (key: KeyObject) => T | string,
): Promise<KeyFile<T>> {
  const text = await readFlagFile(one, MAX_KEYS_BYTES);
  const refused = (got: string) =>
    unusable(one, `expected ${expected}, got ${got}`);
  // First, and whatever else is there: it has to leave the cluster.
  if (/PRIVATE KEY-----/iu.test(text)) throw refused("a private key");
  const blocks = [...text.matchAll(PEM_BLOCK)];
  if (blocks.length !== text.split(/-----BEGIN /iu).length - 1)
    throw refused("a block that is cut off");
  if (blocks.length === 0) throw refused("none");
  const keys = blocks.map(({ groups }) => {
    const label = groups?.["label"]?.toUpperCase() ?? "";
    if (label !== "PUBLIC KEY" && label !== "RSA PUBLIC KEY")
      throw refused(`a block called ${escaped(label, 40)}`);
    const der = Buffer.from(groups?.["body"] ?? "", "base64");
    const type = label === "PUBLIC KEY" ? "spki" : "pkcs1";
    let key: KeyObject;
    try {
      key = createPublicKey({ key: der, format: "der", type });
    } catch {
      throw refused(`a block called ${label} that is not a valid key`);
    }
    const accepted = accept(key);
    if (typeof accepted === "string") throw refused(accepted);
    return accepted;
  });
  return { text, keys };
}

/** `sha256:` and the hex of a key's SPKI. */
export function fingerprintOf(key: KeyObject): string {
  const spki = key.export({ type: "spki", format: "der" });
  return `sha256:${createHash("sha256").update(spki).digest("hex")}`;
}
