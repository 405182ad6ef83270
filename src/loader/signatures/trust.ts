import type { KeyObject } from "node:crypto";

import { errorText, escaped } from "../../common/errors.js";
import {
  loadAndWatch,
  type Reloading,
  type WatchedValue,
} from "../../util/watched-file.js";
import {
  createPemWarningLog,
  type PemWarningLog,
} from "../../util/pem-warnings.js";
import type { Logger } from "../../common/ports.js";
import { partsDigest } from "../oci/images/parts-digest.js";
import {
  fingerprintOf,
  type FlagFile,
  readFlagFile,
  readKeyFile,
  flagFileError,
} from "./key-file.js";
import type { Trust, TrustedKey } from "./evidence.js";

/** The --cosign-key and --cosign-trusted-root files; null if the flag is not set. */
export interface TrustFiles {
  readonly keys: FlagFile | null;
  readonly root: FlagFile | null;
}

/** The public Sigstore trusted root is about 7 KB. */
const MAX_ROOT_BYTES = 1024 * 1024;

/**
 * Reads the key and trusted root files, and reloads them when they change. After an invalid update,
 * the last valid version stays in use.
 * @throws LoaderError signature-trust-invalid
 */
export async function watchTrust(
  files: TrustFiles,
  reloading: Reloading,
  logger: Logger,
): Promise<WatchedValue<Trust>> {
  const watched = [files.keys, files.root].flatMap(
    (flagFile) => flagFile?.file ?? [],
  );
  const warn = createPemWarningLog(logger);
  return await loadAndWatch({
    ...reloading,
    files: watched,
    read: () => readTrust(files, warn),
    isSame: (next, last) => next.key === last.key,
    onNext({ keys }) {
      logger.info(
        { files: watched, keys: keys?.length },
        "reloaded the signature keys and trusted root",
      );
    },
    onFailure(thrown) {
      logger.error(
        { reason: errorText(thrown) },
        "cannot reload the signature keys or trusted root; keeping the last valid version",
      );
    },
  });
}

/**
 * Reads the key and trusted root files once.
 * @throws LoaderError signature-trust-invalid; the message never includes file contents
 */
export async function readTrust(
  { keys, root }: TrustFiles,
  warn?: PemWarningLog,
): Promise<Trust> {
  const keyFile = keys && (await readKeyFile(keys, EXPECTED, acceptKey, warn));
  const rootText = root && (await readFlagFile(root, MAX_ROOT_BYTES));
  return {
    key: partsDigest([keyFile?.text ?? "", rootText ?? ""]),
    keys: keyFile && keyFile.keys,
    root: root && rootText ? await validRoot(rootText, root) : null,
  };
}

const EXPECTED = "public keys in PEM: ECDSA of P-256 or P-384, or RSA";

function acceptKey(publicKey: KeyObject): TrustedKey | string {
  const hash = hashOf(publicKey);
  if (hash === null) return kindOf(publicKey);
  return { publicKey, hash, fingerprint: fingerprintOf(publicKey) };
}

const MIN_RSA_BITS = 2048;

/** The hash that cosign uses with this key, or null if the key type is unsupported. */
function hashOf(key: KeyObject): TrustedKey["hash"] | null {
  const { asymmetricKeyDetails: details, asymmetricKeyType: type } = key;
  if (type === "rsa")
    return (details?.modulusLength ?? 0) >= MIN_RSA_BITS ? "sha256" : null;
  if (type !== "ec") return null;
  if (details?.namedCurve === "prime256v1") return "sha256";
  return details?.namedCurve === "secp384r1" ? "sha384" : null;
}

function kindOf(key: KeyObject): string {
  const { asymmetricKeyDetails: details, asymmetricKeyType: type } = key;
  if (type === "rsa")
    return `RSA of ${String(details?.modulusLength)} bits, where ${MIN_RSA_BITS} is the minimum`;
  const kind = details?.namedCurve ?? type ?? "another kind";
  return `${kind}: P-256 is what \`cosign generate-key-pair\` makes`;
}

async function validRoot(text: string, flagFile: FlagFile): Promise<string> {
  // Loaded lazily: most runtimes have no trusted root, and this import adds about 25% to the load
  // time.
  const { openTrustedRoot } = await import("./keyless.js");
  try {
    openTrustedRoot(text);
    return text;
  } catch (cause) {
    throw flagFileError(
      flagFile,
      `expected a trusted_root.json of Sigstore: ${escaped(errorText(cause), 200)}`,
      cause,
    );
  }
}
