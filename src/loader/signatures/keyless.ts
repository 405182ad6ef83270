/**
 * The only file that imports the Sigstore libraries. It is loaded only if a trusted root is
 * configured. The two libraries used for verification never access the network. The main thread
 * only validates the trusted root with it; bundles go to `keyless-worker.ts`.
 */
import { bundleFromJSON } from "@sigstore/bundle";
import { TrustedRoot as RootMessage } from "@sigstore/protobuf-specs";
import { toSignedEntity, toTrustMaterial, Verifier } from "@sigstore/verify";

import { errorText, escaped } from "../../common/errors.js";
import { foreignCallerOf } from "./calling-workflow.js";
import type { CertifiedSigner, KeylessResult } from "./evidence.js";

/** The Sigstore trusted root, which verifies keyless signatures. */
export interface TrustedRoot {
  /**
   * Verifies a Sigstore bundle, given as parsed JSON, and returns its signer.
   * @throws Error that describes the failed check
   */
  signerOf(bundle: unknown): CertifiedSigner;
}

const MEDIA_TYPE = /^application\/vnd\.dev\.sigstore\.trustedroot[.+]/u;
const UNREADABLE = "it has a value that cannot be read";

/**
 * Parses the contents of a trusted_root.json.
 * @throws Error that describes the problem
 */
export function openTrustedRoot(text: string): TrustedRoot {
  const value = withFixedError(
    "it is not JSON",
    () => JSON.parse(text) as unknown,
  );
  const root = withFixedError(UNREADABLE, () => RootMessage.fromJSON(value));
  if (!MEDIA_TYPE.test(root.mediaType))
    throw new Error("it has no such mediaType");
  const material = withFixedError(UNREADABLE, () => toTrustMaterial(root));
  for (const [name, found] of [
    ["certificateAuthorities", material.certificateAuthorities],
    ["ctlogs", material.ctlogs],
    ["tlogs", material.tlogs],
  ] as const)
    if (found.length === 0) throw new Error(`it has no ${name}`);
  // Require one certificate transparency log entry, one Rekor entry and one verified timestamp.
  const verifier = new Verifier(material, {
    ctlogThreshold: 1,
    tlogThreshold: 1,
    timestampThreshold: 1,
  });
  return {
    signerOf(bundle) {
      // Pass no policy, because the library would treat the identity as a regular expression.
      const { identity } = withCause(() =>
        verifier.verify(toSignedEntity(bundleFromJSON(bundle))),
      );
      const issuer = identity?.extensions?.issuer;
      const subject = identity?.subjectAlternativeName;
      if (!issuer || !subject)
        throw new Error("its certificate has no identity");
      const caller = foreignCallerOf(subject, identity.oids ?? []);
      return { issuer, identity: subject, ...(caller !== null && { caller }) };
    },
  };
}

/** Verifies a bundle's JSON text. The reason for a refusal is truncated, because it may quote the bundle. */
export function verifyKeyless(
  bundle: string,
  root: TrustedRoot,
): KeylessResult {
  try {
    return { kind: "by-signer", signer: root.signerOf(JSON.parse(bundle)) };
  } catch (thrown) {
    return {
      kind: "invalid",
      reason: `keyless signature does not verify against the trusted root: ${escaped(errorText(thrown), 200)}`,
    };
  }
}

/** Appends the cause's message, where the library puts the useful detail. */
function withCause<T>(work: () => T): T {
  try {
    return work();
  } catch (thrown) {
    if (!(thrown instanceof Error) || !(thrown.cause instanceof Error))
      throw thrown;
    throw new Error(`${thrown.message}: ${thrown.cause.message}`, {
      cause: thrown,
    });
  }
}

/** Replaces parser errors with a fixed message, because they may quote the file's contents. */
function withFixedError<T>(failure: string, read: () => T): T {
  try {
    return read();
  } catch {
    throw new Error(failure);
  }
}
