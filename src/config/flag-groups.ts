import type { FlagName } from "./flags.js";

/** The flags of `serve` that another command accepts. */
export interface CommandFlags {
  readonly names: readonly FlagName[];
  /**
   * Additional flags that the command accepts only on the command line, ignoring their environment
   * variables.
   */
  readonly commandLineOnly?: readonly FlagName[];
}

const REGISTRY = [
  "insecure-registry",
  "registry-ca",
  "registry-token-server",
] as const;
const MIRROR = ["registry-mirror", "registry-mirror-only"] as const;
const SOURCES = ["module-dir", "allow-unpinned-tags"] as const;
const POLICY = "sandbox-policy-file";
const PROFILE = "module-from-profile";
const SIGNATURES = [
  "cosign-key",
  "cosign-trusted-root",
  "compiled-code-public-key",
  "signed-manifests",
  "host-coordinate",
  "signed-manifest-keys",
  "signed-manifest-dir",
  "signed-manifest-state-dir",
  "reserved-alias",
] as const;
const SIZE = "max-module-size";
const COMPILE = [SIZE, "module-memory-limit", "module-stack-limit"] as const;
const LIMITS = [...COMPILE, "module-timeout"] as const;
const CACHE = ["cache-dir", "artifact-key-file", "trust-cache-dir"] as const;
const EGRESS = [
  "egress-max-requests",
  "egress-proxy",
  "egress-proxy-dns",
  "egress-ca",
] as const;
const PULL = [...REGISTRY, ...MIRROR] as const;

/** Every flag that affects whether `serve` admits an Input or its module. */
const LIKE_SERVER: CommandFlags = {
  names: [
    ...PULL,
    ...SOURCES,
    POLICY,
    PROFILE,
    ...SIGNATURES,
    ...LIMITS,
    ...CACHE,
  ],
};

/**
 * The shared flags of each command. Some commands ignore the environment variables of two flag
 * groups:
 * - Signature flags, in commands that run modules under development. In the same CI job,
 *   `COSIGN_KEY` is usually the private key for `cosign sign`.
 * - Mirror flags, in commands whose result is pinned or published. A mirror's tags may be stale.
 */
export const commandFlags = {
  validate: LIKE_SERVER,
  "module explain": LIKE_SERVER,
  render: {
    names: [...PULL, ...SOURCES, POLICY, PROFILE, ...LIMITS, ...EGRESS],
    commandLineOnly: [...SIGNATURES, "debug"],
  },
  "module compare": {
    names: [...PULL, ...SOURCES, POLICY, PROFILE, ...LIMITS, ...EGRESS],
    commandLineOnly: SIGNATURES,
  },
  "module run": {
    names: [POLICY, ...LIMITS, ...EGRESS],
    commandLineOnly: [...SIGNATURES, "debug"],
  },
  "module pull": { names: [...PULL, SIZE, "cache-dir"] },
  pin: { names: REGISTRY, commandLineOnly: MIRROR },
  "module step": { names: [...REGISTRY, SIZE], commandLineOnly: MIRROR },
  "module inspect": {
    names: [...REGISTRY, ...COMPILE],
    commandLineOnly: MIRROR,
  },
  "module compile": {
    names: [...REGISTRY, ...LIMITS, "compiled-code-public-key"],
    commandLineOnly: MIRROR,
  },
  "module push": { names: [...REGISTRY, ...COMPILE] },
} as const satisfies Record<string, CommandFlags>;
