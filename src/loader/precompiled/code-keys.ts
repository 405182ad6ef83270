import { createPrivateKey, createPublicKey, type KeyObject } from "node:crypto";

import { errorText } from "../../common/errors.js";
import { follow, type Followed } from "../../util/watched-file.js";
import type { Logger } from "../../common/ports.js";
import {
  fingerprintOf,
  type FlagFile,
  readFlagFile,
  readKeyFile,
  unusable,
} from "../signatures/key-file.js";
import type { CodeKey } from "./statement.js";

const EXPECTED = "Ed25519 public keys in PEM";
const MAX_BYTES = 64 * 1024;

/**
 * Reads the keys whose compiled code is run.
 * @throws LoaderError signature-trust-invalid
 */
export async function readCodeKeys(one: FlagFile): Promise<readonly CodeKey[]> {
  const { keys } = await readKeyFile(one, EXPECTED, (publicKey) =>
    publicKey.asymmetricKeyType === "ed25519"
      ? { publicKey, fingerprint: fingerprintOf(publicKey) }
      : (publicKey.asymmetricKeyType ?? "another kind"),
  );
  return keys;
}

/**
 * The same, and follows the file.
 * @param onChange called when other keys count than before
 * @throws LoaderError signature-trust-invalid
 */
export async function followCodeKeys(
  one: FlagFile,
  watch: (file: string, listener: () => void) => () => void,
  onChange: () => void,
  logger: Logger,
): Promise<Followed<readonly CodeKey[]>> {
  const { file } = one;
  const namesOf = (keys: readonly CodeKey[]) =>
    keys.map(({ fingerprint }) => fingerprint).join();
  return await follow({
    read: () => readCodeKeys(one),
    watch: (listener) => watch(file, listener),
    isSame: (next, last) => namesOf(next) === namesOf(last),
    onNext(next) {
      logger.info(
        { file, keys: next.length },
        "the keys of published code were reloaded",
      );
      // When they count.
      queueMicrotask(onChange);
    },
    onFailure(thrown) {
      logger.error(
        { file, reason: errorText(thrown) },
        "cannot reload the keys of published code, the last good ones stay",
      );
    },
  });
}

/**
 * Reads the key that published code is signed with.
 * @throws LoaderError signature-trust-invalid; no message has anything of it
 */
export async function readSigningKey(one: FlagFile): Promise<KeyObject> {
  const text = await readFlagFile(one, MAX_BYTES);
  const expected = "expected an Ed25519 private key in PEM";
  let key: KeyObject;
  try {
    key = createPrivateKey(text);
  } catch {
    const got = text.includes("PUBLIC KEY")
      ? "a public one"
      : text.includes("ENCRYPTED")
        ? "one that is encrypted"
        : "none";
    throw unusable(one, `${expected}, got ${got}`);
  }
  if (key.asymmetricKeyType === "ed25519") return key;
  const got = key.asymmetricKeyType ?? "another kind";
  throw unusable(
    one,
    `${expected}, got ${got}: make one with \`openssl genpkey -algorithm ed25519\``,
  );
}

/** What keys are known by. */
export function fingerprintsOf(keys: readonly CodeKey[]): ReadonlySet<string> {
  return new Set(keys.map(({ fingerprint }) => fingerprint));
}

/** The public half of a signing key. */
export function codeKeyOf(privateKey: KeyObject): CodeKey {
  const publicKey = createPublicKey(privateKey);
  return { publicKey, fingerprint: fingerprintOf(publicKey) };
}
