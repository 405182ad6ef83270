import { describeSource } from "../../common/describe-source.js";
import type { ModuleSource, SignatureRequirement } from "../../common/ports.js";
import type { CompiledPolicy, Principal } from "../cedar/policy.js";
import { AdmissionError } from "../error.js";
import { type EvaluationContext, createLayer } from "./layer.js";

/** Whether --cosign-key and --cosign-trusted-root are set. */
export interface SignatureFlags {
  readonly hasKey: boolean;
  readonly hasTrustedRoot: boolean;
}

export const NO_SIGNATURE_FLAGS: SignatureFlags = {
  hasKey: false,
  hasTrustedRoot: false,
};

/** Signature requirements do not depend on the principal. */
const NO_PRINCIPAL: Principal = { namespace: "", xrKind: "", claimKind: "" };

const BY_POLICY =
  "the operator policy requires a cosign signature (requireSignature)";
const ONLY_OCI = "and only OCI modules can have one";
const HTTP_REMEDY =
  "publish it to a registry and sign it, or exempt its URL with a forbid for requireSignature in the operator policy";

/**
 * Returns the operator's signature requirement for a module; null = no signature is required. If the
 * operator policy has a `permit` for `requireSignature`, its rules decide. Otherwise either cosign
 * flag requires a signature, unless a `forbid` exempts the module.
 * @throws AdmissionError signature-unverifiable if no signature could meet the requirement
 */
export async function signatureRequirementFor(
  source: ModuleSource,
  policy: CompiledPolicy | null,
  { hasKey, hasTrustedRoot }: SignatureFlags,
  context: EvaluationContext,
): Promise<SignatureRequirement | null> {
  const lacksKeys = !hasKey && !hasTrustedRoot;
  const hasPermit =
    policy?.responseRules.permitted.includes("requireSignature") ?? false;
  if (lacksKeys && !hasPermit) return null;
  const flag = hasKey ? "--cosign-key" : "--cosign-trusted-root";
  const byFlag = `${flag} requires a cosign signature for every module, ${ONLY_OCI}`;
  if (source.type === "Path") {
    // A file in --module-dir has no location, so no rule could exempt it.
    if (policy !== null) return null;
    throw unverifiableError(source, byFlag);
  }

  const { location } = source.type === "OCI" ? source.ref : source.url;
  if (policy?.scopedActions.has("requireSignature")) {
    const layer = createLayer("operator", policy, NO_PRINCIPAL, context);
    const isRequired = await layer.permits(
      { action: "requireSignature", location, ...(lacksKeys && { lacksKeys }) },
      hasPermit ? "allow-list" : "deny-list",
    );
    if (!isRequired) return null;
  }
  if (source.type === "HTTP")
    throw unverifiableError(
      source,
      hasPermit ? `${BY_POLICY}, ${ONLY_OCI}` : `${byFlag}: ${HTTP_REMEDY}`,
    );
  if (lacksKeys)
    throw unverifiableError(
      source,
      `${BY_POLICY}, but the runtime has neither --cosign-key nor --cosign-trusted-root to verify it`,
    );
  // Without a policy, no keyless signer is trusted.
  if (policy === null)
    return { key: location, location, trusts: () => Promise.resolve(false) };
  return {
    key: `${policy.hash} ${location}`,
    location,
    trusts(signer) {
      // Not bound to this request's deadline, because signature checks are shared between requests
      // and can outlive it.
      const unscoped = { ...context, scope: null };
      return createLayer("operator", policy, NO_PRINCIPAL, unscoped).permits({
        action: "trustSigner",
        location,
        ...signer,
      });
    },
  };
}

/**
 * Whether the policy exempts this runtime from signatures because it has no keys. This follows from
 * the rules and not from a decision, so that it is also known in a pod that gets no calls.
 */
export function waivesSignatures(
  policy: CompiledPolicy,
  { hasKey, hasTrustedRoot }: SignatureFlags,
): boolean {
  return policy.readsLacksKeys && !hasKey && !hasTrustedRoot;
}

function unverifiableError(
  source: ModuleSource,
  reason: string,
): AdmissionError {
  return new AdmissionError(
    "signature-unverifiable",
    `cannot verify module ${describeSource(source)}: ${reason}`,
  );
}
