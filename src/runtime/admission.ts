import {
  type Admission,
  type CompiledPolicy,
  compileOperatorPolicy,
  createAdmission,
  logOperatorPolicyWarnings,
  openOperatorPolicy,
  type PolicyEngine,
  waivesSignatures,
} from "../admission/index.js";
import {
  createGate,
  openPresence,
} from "../admission/signed-manifests/index.js";
import type { DialRules, SourceParsers, TrustFile } from "../common/ports.js";
import type { Environment } from "../config/config.js";
import {
  type CodeKey,
  watchCodeKeys,
  watchTrust,
  readCodeKeys,
  readTrust,
  type Trust,
} from "../loader/index.js";
import {
  createPemWarningLog,
  type PemWarningLog,
} from "../util/pem-warnings.js";
import type { Reloading, WatchedValue } from "../util/watched-file.js";
import type { Profile, Watcher } from "./profiles.js";
import {
  codeKeysFile,
  inputCeilings,
  presenceSettings,
  type Settings,
  signatureFlags,
  trustFiles,
} from "./settings.js";
import { watchStartupFiles } from "./startup-files.js";

type Current<T> = Pick<WatchedValue<T>, "current">;
type Watched = Omit<WatchedValue<unknown>, "current">;

/** The admission component, and the verification keys for the loader and the engine. */
interface OpenAdmission {
  readonly admission: Admission;
  readonly trust: Current<Trust> | null;
  readonly codeKeys: Current<readonly CodeKey[]> | null;
  readonly stopWatching: () => void;
}

/**
 * Reads the operator policy, the keys and the signed manifests, and reloads them if the runtime
 * profile has a file watcher.
 */
export async function openAdmission(
  settings: Settings,
  env: Environment,
  profile: Profile,
  parsers: SourceParsers,
  policies: PolicyEngine,
  onCodeKeysChange: () => void,
): Promise<OpenAdmission> {
  const { audit, grantsAll, logger, metrics, watcher } = profile;
  const flags = signatureFlags(settings);
  const cosignFiles = trustFiles(settings);
  const signed = presenceSettings(settings, watcher !== null);

  const watched: Watched[] = [];
  // Registered even with nothing to reload: without a listener, SIGHUP ends the process.
  watcher?.onReload(() => {
    for (const each of watched) void each.reload();
  });
  async function open<F, T>(
    file: F | null,
    read: (file: F, warn: PemWarningLog) => Promise<T>,
    follow: (file: F, watch: Watcher["watchFile"]) => Promise<WatchedValue<T>>,
  ): Promise<Current<T> | null> {
    if (file === null) return null;
    if (watcher === null) {
      const value = await read(file, createPemWarningLog(logger));
      return { current: () => value };
    }
    const followed = await follow(file, watcher.watchFile);
    watched.push(followed);
    return followed;
  }
  function reloading(file: TrustFile, watch: Reloading["watch"]): Reloading {
    return { watch, onReload: (result) => metrics.trustReloaded(file, result) };
  }
  /** A pod that outlives the change that turned signatures on has not applied the new keys. */
  function reportMissingKeys(policy: CompiledPolicy): void {
    // With keys, the gauge reports their reloads.
    if (cosignFiles !== null) return;
    metrics.trustReloaded(
      "cosign",
      waivesSignatures(policy, flags) ? "error" : "ok",
    );
  }

  if (watcher !== null)
    watched.push(...(await watchStartupFiles(settings, env, watcher, profile)));
  const operatorPolicy = await open(
    settings.sandboxPolicyFile,
    async (file) => {
      const policy = await compileOperatorPolicy(file, policies);
      logOperatorPolicyWarnings(policy, {
        file,
        logger,
        signatureFlags: flags,
      });
      return policy;
    },
    (file, watch) =>
      openOperatorPolicy({
        file,
        engine: policies,
        watch,
        onReload: (result) => metrics.policyReloaded(result),
        onApplied: reportMissingKeys,
        signatureFlags: flags,
        logger,
      }),
  );
  const trust = await open(cosignFiles, readTrust, (files, watch) =>
    watchTrust(files, reloading("cosign", watch), logger),
  );
  const codeKeys = await open(
    codeKeysFile(settings),
    readCodeKeys,
    (file, watch) =>
      watchCodeKeys(
        file,
        reloading("compiled-code-keys", watch),
        onCodeKeysChange,
        logger,
      ),
  );
  const presence =
    signed &&
    (await openPresence({
      ...signed,
      parsers,
      logger,
      writes: watcher !== null,
      moduleDir: settings.moduleDir,
      onKeysReload: (result) =>
        metrics.trustReloaded("signed-manifest-keys", result),
      onStates(counts) {
        for (const [state, count] of counts)
          metrics.signedManifests(state, count);
      },
    }));
  if (watcher === null) presence?.close();
  else if (presence !== null) watched.push(presence);

  const fallback = grantsAll ? grantAllPolicy() : null;
  const admission = createAdmission({
    ceilings: inputCeilings(settings),
    parsers,
    engine: fallback === null ? policies : withGrantAll(fallback, policies),
    operatorPolicy: () => operatorPolicy?.current() ?? fallback,
    signatureFlags: flags,
    gate:
      presence &&
      createGate({
        presence,
        audit: signed.mode === "audit" ? audit : null,
        onDecided: (decision) => metrics.presenceDecided(decision),
      }),
  });
  return {
    admission,
    trust,
    codeKeys,
    stopWatching() {
      for (const each of watched) each.close();
    },
  };
}

/** Where a developer's test API runs. Link-local addresses stay blocked. */
const LOCAL_RANGES = [
  "10.0.0.0/8",
  "127.0.0.0/8",
  "172.16.0.0/12",
  "192.168.0.0/16",
  "::1/128",
  "fc00::/7",
];
/** The IPv6 metadata services of AWS and Google Cloud, which are not link-local. */
const METADATA_RANGES = ["fd00:ec2::/32", "fd20:ce::254/128"];

/** The addresses that a command without an operator policy allows and blocks. */
export const LOCAL_DIAL_RULES: DialRules = {
  permit: LOCAL_RANGES.map((cidr) => ({ cidr, rule: "local" })),
  forbid: METADATA_RANGES.map((cidr) => ({ cidr, rule: "metadata" })),
};

/**
 * A placeholder policy that {@link withGrantAll} evaluates without Cedar, whose startup takes
 * seconds of CPU.
 */
function grantAllPolicy(): CompiledPolicy {
  return {
    text: "",
    hash: "",
    ruleCount: 0,
    warnings: [],
    defaultAllowWarnings: [],
    scopedActions: new Set(),
    readsLacksKeys: false,
    responseRules: {
      denyLists: {},
      forbidsEgressByPath: false,
      permitted: [],
      lifts: { composeResource: new Map(), requireResource: new Map() },
      mayForbidUrls: false,
      pullNeedsXr: false,
      reads: [],
      kinds: new Map(),
      groups: [],
      composed: [],
      added: [],
      restricted: [],
    },
    dialAddress: LOCAL_DIAL_RULES,
  };
}

/**
 * Wraps the policy engine so that the placeholder policy permits everything except trusting keyless
 * signers.
 */
function withGrantAll(
  placeholder: CompiledPolicy,
  policies: PolicyEngine,
): PolicyEngine {
  return {
    ...policies,
    decide: async (policy, principal, request, ...rest) =>
      policy === placeholder
        ? { allowed: request.action !== "trustSigner", rules: [] }
        : await policies.decide(policy, principal, request, ...rest),
  };
}
