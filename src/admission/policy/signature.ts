import { describeSource } from "../../common/describe-source.js";
import type { ModuleSource, SignatureDemand } from "../../common/ports.js";
import type { CompiledPolicy, Principal } from "../cedar/policy.js";
import { AdmissionError } from "../error.js";
import { type Asker, createLayer } from "./layer.js";

/** What the runtime was given to verify signatures with: --cosign-key, --cosign-trusted-root. */
export interface SignatureFlags {
  readonly hasKey: boolean;
  readonly hasTrustedRoot: boolean;
}

export const NO_SIGNATURE_FLAGS: SignatureFlags = {
  hasKey: false,
  hasTrustedRoot: false,
};

/** The demand does not depend on who asks. */
const NOBODY: Principal = { namespace: "", xrKind: "", claimKind: "" };

/**
 * The operator's demand that a module be signed; null = it may run as it is. With a policy, its rules
 * for `requireSignature` decide; without one, either flag demands it of every module.
 * @throws AdmissionError signature-unverifiable when no signature could meet it
 */
export async function demandSignature(
  source: ModuleSource,
  policy: CompiledPolicy | null,
  { hasKey, hasTrustedRoot }: SignatureFlags,
  asker: Asker,
): Promise<SignatureDemand | null> {
  if (policy === null) {
    if (!hasKey && !hasTrustedRoot) return null;
    const flag = hasKey ? "--cosign-key" : "--cosign-trusted-root";
    if (source.type !== "OCI")
      throw unverifiable(
        source,
        `${flag} demands a cosign signature of every module, and only OCI modules can have one`,
      );
    const { location } = source.ref;
    // Nobody has said whom to trust.
    return { key: location, location, trusts: () => Promise.resolve(false) };
  }
  if (source.type === "Path") return null;
  if (!policy.scopedActions.has("requireSignature")) return null;
  const { location } = source.type === "OCI" ? source.ref : source.url;
  const layer = createLayer("operator", policy, NOBODY, asker);
  if (!(await layer.permits({ action: "requireSignature", location })))
    return null;
  if (source.type !== "OCI")
    throw unverifiable(
      source,
      "the operator policy requires a cosign signature (requireSignature), and only OCI modules can have one",
    );
  if (!hasKey && !hasTrustedRoot)
    throw unverifiable(
      source,
      "the operator policy requires a cosign signature (requireSignature), but the runtime has neither --cosign-key nor --cosign-trusted-root to verify it",
    );
  return {
    key: `${policy.hash} ${location}`,
    location,
    trusts(signer) {
      // Checks are shared and outlive requests.
      const lasting = { ...asker, scope: null };
      return createLayer("operator", policy, NOBODY, lasting).permits({
        action: "trustSigner",
        location,
        ...signer,
      });
    },
  };
}

function unverifiable(source: ModuleSource, reason: string): AdmissionError {
  return new AdmissionError(
    "signature-unverifiable",
    `cannot verify module ${describeSource(source)}: ${reason}`,
  );
}
