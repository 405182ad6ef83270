import {
  type Admission,
  type AdmissionError,
  type CompiledPolicy,
  compileOperatorPolicy,
  createAdmission,
  type PolicyEngine,
} from "../admission/index.js";
import {
  createGate,
  openPresence,
} from "../admission/signed-manifests/index.js";
import type { FlagName } from "../config/flags.js";
import {
  type CodeKey,
  createSourceParsers,
  readCodeKeys,
  readTrust,
  type SchemeOptions,
  type Trust,
} from "../loader/index.js";
import {
  codeKeysFile,
  inputCeilings,
  presenceSettings,
  type Settings,
  signatureFlags,
  trustFiles,
  warmSources,
} from "./settings.js";
import { silentLogger } from "./noop.js";

/** The flags of `serve` that decide about an Input or its module. */
export const DECIDING_FLAGS: readonly FlagName[] = [
  "module-dir",
  "max-module-size",
  "allow-unpinned-tags",
  "insecure-registry",
  "registry-ca",
  "registry-token-server",
  "registry-mirror",
  "registry-mirror-only",
  "sandbox-policy-file",
  "cosign-key",
  "cosign-trusted-root",
  "compiled-code-public-key",
  "signed-manifests",
  "host-coordinate",
  "signed-manifest-keys",
  "signed-manifest-dir",
  "signed-manifest-state-dir",
  "reserved-alias",
  "module-timeout",
  "module-memory-limit",
  "module-stack-limit",
  "cache-dir",
  "artifact-key-file",
  "trust-cache-dir",
];

/** What a server with the same flags would decide by; its files are read once. */
export interface LocalAdmission {
  readonly admission: Admission;
  readonly trust: Trust | null;
  readonly codeKeys: readonly CodeKey[] | null;
  /** What --signed-manifests=enforce would refuse, since it was last asked. */
  readonly takeAudited: () => readonly AdmissionError[];
}

/** Stands for a policy that grants all, and demands nothing. To start Cedar for it would take seconds of a core. */
const GRANTING: CompiledPolicy = {
  ...{ text: "", hash: "", ruleCount: 0, warnings: [] },
  scopedActions: new Set(),
  responseRules: { denyLists: {}, reads: [], kinds: new Map(), restricted: [] },
  dialAddress: { permit: [], forbid: [] },
};

/**
 * Reads the operator policy, keys and signed module manifests that a command was given.
 * @param grantsAll whether the operator grants what modules require where no flag names a policy
 * @throws AdmissionError operator-policy-invalid, policy-unavailable; ConfigError; LoaderError
 */
export async function openLocalAdmission(
  config: Settings,
  scheme: SchemeOptions,
  policies: PolicyEngine,
  grantsAll = false,
): Promise<LocalAdmission> {
  const defaultPolicy = grantsAll ? GRANTING : null;
  const operatorPolicy =
    config.sandboxPolicyFile === null
      ? defaultPolicy
      : await compileOperatorPolicy(config.sandboxPolicyFile, policies);
  const files = trustFiles(config);
  const trust = files && (await readTrust(files));
  const codeFile = codeKeysFile(config);
  const codeKeys = codeFile && (await readCodeKeys(codeFile));
  const ceilings = inputCeilings(config);
  const parsers = createSourceParsers(scheme);
  // For what serve would refuse.
  warmSources(config, parsers, () => undefined);
  const signed = presenceSettings(config, [
    "host-coordinate",
    "signed-manifest-keys",
  ]);
  const presence =
    signed &&
    (await openPresence({
      ...{ ...signed, parsers, logger: silentLogger, writes: false },
      moduleDir: config.moduleDir,
      onStates: () => undefined,
    }));
  // It is looked at once.
  presence?.close();
  const audited: AdmissionError[] = [];
  const admission = createAdmission({
    ceilings,
    parsers,
    engine: {
      ...policies,
      decide: async (policy, ...asked) =>
        policy === GRANTING
          ? { allowed: true, rules: [] }
          : await policies.decide(policy, ...asked),
    },
    operatorPolicy: () => operatorPolicy,
    signatureFlags: signatureFlags(config),
    gate:
      presence &&
      createGate({
        presence,
        audit:
          signed.mode === "audit" ? (refusal) => audited.push(refusal) : null,
        onDecided: () => undefined,
      }),
  });
  return { admission, trust, codeKeys, takeAudited: () => audited.splice(0) };
}
