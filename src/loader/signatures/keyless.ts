/**
 * The one file that knows Sigstore's libraries. It is loaded when there is a trusted root. The two
 * that it verifies with never fetch anything.
 */
import { bundleFromJSON } from "@sigstore/bundle";
import { TrustedRoot as RootMessage } from "@sigstore/protobuf-specs";
import { toSignedEntity, toTrustMaterial, Verifier } from "@sigstore/verify";

import type { TrustedRoot } from "./evidence.js";

const MEDIA_TYPE = /^application\/vnd\.dev\.sigstore\.trustedroot[.+]/u;
const UNREADABLE = "it has a value that cannot be read";

/**
 * Reads the text of a trusted_root.json.
 * @throws Error that says what is wrong with it
 */
export function openTrustedRoot(text: string): TrustedRoot {
  const value = inOwnWords("it is not JSON", () => JSON.parse(text) as unknown);
  const root = inOwnWords(UNREADABLE, () => RootMessage.fromJSON(value));
  if (!MEDIA_TYPE.test(root.mediaType))
    throw new Error("it has no such mediaType");
  const material = inOwnWords(UNREADABLE, () => toTrustMaterial(root));
  for (const [name, found] of [
    ["certificateAuthorities", material.certificateAuthorities],
    ["ctlogs", material.ctlogs],
    ["tlogs", material.tlogs],
  ] as const)
    if (found.length === 0) throw new Error(`it has no ${name}`);
  // One of each: an entry in the certificate log and in Rekor, and a time that somebody vouches for.
  const verifier = new Verifier(material, {
    ctlogThreshold: 1,
    tlogThreshold: 1,
    timestampThreshold: 1,
  });
  return {
    signerOf(bundle) {
      // Without a policy: the library would take an identity for a regular expression.
      const { identity } = withCause(() =>
        verifier.verify(toSignedEntity(bundleFromJSON(bundle))),
      );
      const issuer = identity?.extensions?.issuer;
      const subject = identity?.subjectAlternativeName;
      if (!issuer || !subject)
        throw new Error("its certificate has no identity");
      return { issuer, identity: subject };
    },
  };
}

/** The library puts the better half of what it has to say into the cause. */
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

/** What readers throw may quote the text. */
function inOwnWords<T>(failure: string, read: () => T): T {
  try {
    return read();
  } catch {
    throw new Error(failure);
  }
}
