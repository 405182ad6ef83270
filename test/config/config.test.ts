import { totalmem } from "node:os";

import { Command } from "commander";
import { describe, expect, it, onTestFinished, vi } from "vitest";

import { addFlags, ConfigError } from "../../src/config/config.js";
import { flags } from "../../src/config/flags.js";
import { compileConfig } from "../support/compile-config.js";

const mib = 1024 * 1024;

describe("config", () => {
  it("has a default for every flag", () => {
    const { engineWorkers, maxRequestMemoryBytes, ...config } = compileConfig(
      [],
      {},
    );
    expect(maxRequestMemoryBytes).toBeGreaterThan(mib);

    expect(config).toEqual({
      address: { host: null, port: 9443 },
      insecure: false,
      // It depends on the container that the tests run in.
      memoryBudgetBytes: expect.any(Number),
      tlsCertsDir: null,
      metricsAddress: { host: null, port: 8080 },
      healthAddress: { host: null, port: 8081 },
      debug: false,
      maxReceiveBytes: 4 * mib,
      maxConnectionAgeMs: 600_000,
      maxConnectionAgeGraceMs: 120_000,
      ttlNanos: 60_000_000_000n,
      minModuleTtlNanos: 10_000_000_000n,
      moduleDir: null,
      moduleFromProfile: null,
      maxTotalCompileMemoryBytes: 0,
      maxCachedCodeBytes: 0,
      maxEnvSnapshotBytes: 512 * mib,
      maxModuleBytes: 128 * mib,
      allowUnpinnedTags: false,
      tagResolveIntervalMs: 0,
      maxTagStalenessMs: 3_600_000,
      accessRecheckIntervalMs: 600_000,
      insecureRegistries: [],
      registryCas: [],
      tokenServers: new Map(),
      registryMirrors: new Map(),
      registryMirrorOnly: false,
      warmModules: [],
      sandboxPolicyFile: null,
      cosignKey: null,
      cosignTrustedRoot: null,
      compiledCodePublicKey: null,
      signedManifests: null,
      hostCoordinate: null,
      signedManifestKeys: null,
      signedManifestDir: null,
      signedManifestStateDir: null,
      reservedAliases: [],
      moduleTimeoutMs: 30_000,
      moduleTimeoutText: "30s",
      moduleMemoryBytes: 512 * mib,
      moduleMemoryText: "512Mi",
      moduleStackBytes: 512 * 1024,
      maxConcurrentRuns: 0,
      maxTotalRunMemoryBytes: 0,
      maxConcurrentCompiles: 1,
      fastFirstCompile: false,
      ownRepositories: [],
      incrementalCompile: true,
      metricsByModule: false,
      snapshots: true,
      enableMemoryCache: true,
      maxCachedModules: 4096,
      egressCaFile: null,
      egressMaxRequests: 100,
      egressProxy: null,
      egressProxyDns: false,
      egressRateBurst: 0,
      egressRatePerMinute: 0,
      cacheDir: "/tmp/function-wasm-cache",
      maxCacheBytes: 0,
      artifactKeyFile: null,
      trustCacheDir: false,
      peerAddress: null,
      peers: [],
      peerTimeoutMs: 30_000,
      recordDir: null,
      recordMax: 500,
      recordMaxBytes: 256 * 1024 * 1024,
      responseCacheBytes: 64 * 1024 * 1024,
    });
    expect(engineWorkers).toBeGreaterThanOrEqual(1);
  });

  it("accumulates the values of a repeatable flag", () => {
    const argv = [
      "--insecure-registry",
      "a.example",
      "--insecure-registry",
      "b.example,c.example",
    ];

    expect(compileConfig(argv, {}).insecureRegistries).toEqual([
      "a.example",
      "b.example",
      "c.example",
    ]);
  });

  it("returns a frozen object", () => {
    const config = compileConfig([], {});

    expect(Object.isFrozen(config)).toBe(true);
    expect(Object.isFrozen(config.address)).toBe(true);
    expect(Object.isFrozen(config.metricsAddress)).toBe(true);
    expect(Object.isFrozen(config.healthAddress)).toBe(true);
  });

  const rows = [
    {
      flag: "address",
      text: "localhost:0",
      key: "address",
      want: { host: "localhost", port: 0 },
    },
    {
      flag: "address",
      text: "[::1]:9443",
      key: "address",
      want: { host: "::1", port: 9443 },
    },
    {
      flag: "address",
      text: "0.0.0.0:65535",
      key: "address",
      want: { host: "0.0.0.0", port: 65535 },
    },
    {
      flag: "metrics-address",
      text: "127.0.0.1:0",
      key: "metricsAddress",
      want: { host: "127.0.0.1", port: 0 },
    },
    {
      flag: "health-address",
      text: ":0",
      key: "healthAddress",
      want: { host: null, port: 0 },
    },
    {
      flag: "tag-resolve-interval",
      text: "1.5s",
      key: "tagResolveIntervalMs",
      want: 1500,
    },
    {
      flag: "max-tag-staleness",
      text: "0",
      key: "maxTagStalenessMs",
      want: 0,
    },
    {
      flag: "access-recheck-interval",
      text: "1h",
      key: "accessRecheckIntervalMs",
      want: 3_600_000,
    },
    {
      flag: "insecure-registry",
      text: "Reg.example:5000, other.example",
      key: "insecureRegistries",
      want: ["reg.example:5000", "other.example"],
    },
    {
      flag: "registry-ca",
      text: "reg.example=/ca.pem,[::1]:5000=/b=c.pem",
      key: "registryCas",
      want: [
        { host: "reg.example", file: "/ca.pem" },
        { host: "[::1]:5000", file: "/b=c.pem" },
      ],
    },
    {
      flag: "registry-token-server",
      text: "Registry.example=gitlab.example:8443",
      key: "tokenServers",
      want: new Map([["registry.example", "gitlab.example:8443"]]),
    },
    {
      flag: "registry-mirror",
      text: "GHCR.io=reg.example:5000/ghcr/, docker.io=mirror.example",
      key: "registryMirrors",
      want: new Map([
        ["ghcr.io", "reg.example:5000/ghcr"],
        ["index.docker.io", "mirror.example"],
      ]),
    },
    {
      flag: "own-repository",
      text: "ghcr.io/a, ghcr.io/b",
      key: "ownRepositories",
      want: ["ghcr.io/a", "ghcr.io/b"],
    },
    {
      flag: "warm-modules",
      text: "path:a.wasm, ghcr.io/a/b@sha256:0",
      key: "warmModules",
      want: ["path:a.wasm", "ghcr.io/a/b@sha256:0"],
    },
    {
      flag: "max-cache-size",
      text: "2Gi",
      key: "maxCacheBytes",
      want: 2048 * mib,
    },
    {
      flag: "sandbox-policy-file",
      text: "/policy.cedar",
      key: "sandboxPolicyFile",
      want: "/policy.cedar",
    },
    { flag: "tls-certs-dir", text: "/tls", key: "tlsCertsDir", want: "/tls" },
    {
      flag: "signed-manifests",
      text: "enforce",
      key: "signedManifests",
      want: "enforce",
    },
    {
      flag: "memory-budget",
      text: "4Gi",
      key: "memoryBudgetBytes",
      want: 4096 * mib,
    },
    {
      flag: "max-total-compile-memory",
      text: "3400",
      key: "maxTotalCompileMemoryBytes",
      want: 3400 * mib,
    },
    {
      flag: "max-cached-code-size",
      text: "1Gi",
      key: "maxCachedCodeBytes",
      want: 1024 * mib,
    },
    {
      flag: "max-env-snapshot-size",
      text: "64",
      key: "maxEnvSnapshotBytes",
      want: 64 * mib,
    },
    {
      flag: "module-from-profile",
      text: "restricted",
      key: "moduleFromProfile",
      want: "restricted",
    },
    {
      flag: "host-coordinate",
      text: "example-org/prod",
      key: "hostCoordinate",
      want: "example-org/prod",
    },
    {
      flag: "cosign-key",
      text: "/cosign.pub",
      key: "cosignKey",
      want: "/cosign.pub",
    },
    {
      flag: "cosign-trusted-root",
      text: "/trusted_root.json",
      key: "cosignTrustedRoot",
      want: "/trusted_root.json",
    },
    {
      flag: "compiled-code-public-key",
      text: "/ci.pub",
      key: "compiledCodePublicKey",
      want: "/ci.pub",
    },
    {
      flag: "signed-manifest-keys",
      text: "/keys.yaml",
      key: "signedManifestKeys",
      want: "/keys.yaml",
    },
    {
      flag: "signed-manifest-dir",
      text: "/inbox",
      key: "signedManifestDir",
      want: "/inbox",
    },
    {
      flag: "signed-manifest-state-dir",
      text: "/state",
      key: "signedManifestStateDir",
      want: "/state",
    },
    {
      flag: "reserved-alias",
      text: "codefly,admin",
      key: "reservedAliases",
      want: ["codefly", "admin"],
    },
    {
      flag: "max-request-memory",
      text: "100",
      key: "maxRequestMemoryBytes",
      want: 100 * mib,
    },
    {
      flag: "max-recv-message-size",
      text: "16",
      key: "maxReceiveBytes",
      want: 16 * mib,
    },
    {
      flag: "max-connection-age",
      text: "30m",
      key: "maxConnectionAgeMs",
      want: 1_800_000,
    },
    {
      flag: "max-connection-age",
      text: "0",
      key: "maxConnectionAgeMs",
      want: 0,
    },
    {
      flag: "max-connection-age-grace",
      text: "1s",
      key: "maxConnectionAgeGraceMs",
      want: 1_000,
    },
    { flag: "ttl", text: "1m0.5s", key: "ttlNanos", want: 60_500_000_000n },
    { flag: "ttl", text: "0", key: "ttlNanos", want: 0n },
    { flag: "min-module-ttl", text: "0", key: "minModuleTtlNanos", want: 0n },
    {
      flag: "module-dir",
      text: "/modules/",
      key: "moduleDir",
      want: "/modules",
    },
    {
      flag: "max-module-size",
      text: "1Gi",
      key: "maxModuleBytes",
      want: 1024 * mib,
    },
    { flag: "module-timeout", text: "1500us", key: "moduleTimeoutMs", want: 2 },
    {
      flag: "module-timeout",
      text: "1m30s",
      key: "moduleTimeoutText",
      want: "1m30s",
    },
    {
      flag: "module-memory-limit",
      text: "64",
      key: "moduleMemoryBytes",
      want: 64 * mib,
    },
    {
      flag: "module-memory-limit",
      text: "64",
      key: "moduleMemoryText",
      want: "64Mi",
    },
    {
      flag: "module-memory-limit",
      text: "0.5Gi",
      key: "moduleMemoryBytes",
      want: 512 * mib,
    },
    {
      flag: "module-memory-limit",
      text: "0.5Gi",
      key: "moduleMemoryText",
      want: "0.5Gi",
    },
    {
      flag: "module-memory-limit",
      text: "100M",
      key: "moduleMemoryBytes",
      want: 100_000_000,
    },
    {
      flag: "module-stack-limit",
      text: "1024",
      key: "moduleStackBytes",
      want: mib,
    },
    {
      flag: "module-stack-limit",
      text: "2Mi",
      key: "moduleStackBytes",
      want: 2 * mib,
    },
    {
      flag: "max-concurrent-runs",
      text: "8",
      key: "maxConcurrentRuns",
      want: 8,
    },
    {
      flag: "max-total-run-memory",
      text: "2048",
      key: "maxTotalRunMemoryBytes",
      want: 2048 * mib,
    },
    {
      flag: "max-concurrent-compiles",
      text: "2",
      key: "maxConcurrentCompiles",
      want: 2,
    },
    {
      flag: "incremental-compile",
      text: "off",
      key: "incrementalCompile",
      want: false,
    },
    { flag: "snapshots", text: "Off", key: "snapshots", want: false },
    { flag: "snapshots", text: "on", key: "snapshots", want: true },
    { flag: "snapshots", text: "false", key: "snapshots", want: false },
    { flag: "engine-workers", text: "3", key: "engineWorkers", want: 3 },
    {
      flag: "max-cached-modules",
      text: "50",
      key: "maxCachedModules",
      want: 50,
    },
    {
      flag: "egress-rate-limit-per-minute",
      text: "60",
      key: "egressRatePerMinute",
      want: 60,
    },
    {
      flag: "egress-rate-limit-burst",
      text: "5",
      key: "egressRateBurst",
      want: 5,
    },
    { flag: "cache-dir", text: "/cache", key: "cacheDir", want: "/cache" },
    {
      flag: "record-dir",
      text: "/cache/a",
      key: "recordDir",
      want: "/cache/a",
    },
    {
      flag: "egress-max-requests",
      text: "500",
      key: "egressMaxRequests",
      want: 500,
    },
    { flag: "egress-ca", text: "/ca", key: "egressCaFile", want: "/ca" },
    {
      flag: "egress-proxy",
      text: "http://me:p%40ss@proxy.example:3128",
      key: "egressProxy",
      want: {
        name: "http://proxy.example:3128",
        url: new URL("http://proxy.example:3128"),
        authorization: `Basic ${btoa("me:p@ss")}`,
      },
    },
    {
      flag: "peer-address",
      text: ":9444",
      key: "peerAddress",
      want: { host: null, port: 9444 },
    },
    {
      flag: "peers",
      text: "replicas:9444, [::1]:1",
      key: "peers",
      want: [
        { host: "replicas", port: 9444 },
        { host: "::1", port: 1 },
      ],
    },
    { flag: "peer-timeout", text: "1m", key: "peerTimeoutMs", want: 60_000 },
    { flag: "record-max", text: "50", key: "recordMax", want: 50 },
    {
      flag: "record-max-size",
      text: "2",
      key: "recordMaxBytes",
      want: 2 * 1024 * 1024,
    },
    {
      flag: "response-cache-size",
      text: "0",
      key: "responseCacheBytes",
      want: 0,
    },
    {
      flag: "artifact-key-file",
      text: "/key",
      key: "artifactKeyFile",
      want: "/key",
    },
  ] as const;

  const envOf = (name: string): string =>
    flags.find((flag) => flag.name === name)?.env ?? "";

  for (const { flag, text, key, want } of rows) {
    it(`reads --${flag}=${text} from the command line and the environment`, () => {
      expect(compileConfig([`--${flag}`, text], {})[key]).toEqual(want);
      expect(compileConfig([`--${flag}=${text}`], {})[key]).toEqual(want);
      expect(compileConfig([], { [envOf(flag)]: text })[key]).toEqual(want);
    });
  }

  it("disables an HTTP endpoint for an empty flag, but not for an empty environment variable", () => {
    const none = compileConfig(
      ["--metrics-address=", "--health-address", ""],
      {},
    );
    const unset = compileConfig([], {
      METRICS_ADDRESS: "",
      HEALTH_ADDRESS: "",
    });

    expect(none).toMatchObject({ metricsAddress: null, healthAddress: null });
    expect(unset).toEqual(compileConfig([], {}));
  });

  const booleanFlags = [
    { flag: "insecure", key: "insecure" },
    { flag: "debug", key: "debug" },
    { flag: "egress-proxy-dns", key: "egressProxyDns" },
    { flag: "fast-first-compile", key: "fastFirstCompile" },
    { flag: "allow-unpinned-tags", key: "allowUnpinnedTags" },
    { flag: "registry-mirror-only", key: "registryMirrorOnly" },
    { flag: "enable-memory-cache", key: "enableMemoryCache" },
    { flag: "trust-cache-dir", key: "trustCacheDir" },
    { flag: "metrics-by-module", key: "metricsByModule" },
  ] as const;

  for (const { flag, key } of booleanFlags) {
    it(`reads the boolean flag --${flag}`, () => {
      const env = envOf(flag);

      expect(compileConfig([`--${flag}`], {})[key]).toBe(true);
      for (const text of ["true", "1", "T"]) {
        expect(compileConfig([], { [env]: text })[key]).toBe(true);
        expect(compileConfig([`--no-${flag}`], { [env]: text })[key]).toBe(
          false,
        );
      }
      for (const text of ["false", "0", "F"]) {
        expect(compileConfig([], { [env]: text })[key]).toBe(false);
        expect(compileConfig([`--${flag}`], { [env]: text })[key]).toBe(true);
      }
    });
  }

  const booleans = [
    ...["1", "t", "T", "true", "TRUE", "True"].map((text) => [text, true]),
    ...["0", "f", "F", "false", "FALSE", "False"].map((text) => [text, false]),
  ] as [string, boolean][];

  for (const { flag, key } of booleanFlags) {
    it(`reads --${flag}=true and =false, as in Go`, () => {
      for (const [text, want] of booleans) {
        const argv = [`--${flag}=${text}`];

        expect(compileConfig(argv, {})[key], text).toBe(want);
        expect(compileConfig(argv, { [envOf(flag)]: String(!want) })[key]).toBe(
          want,
        );
      }
      for (const text of ["maybe", "", "yes", "true=1", "FaLSE"]) {
        const compile = () => compileConfig([`--${flag}=${text}`], {});

        expect(compile).toThrow(ConfigError);
        expect(compile).toThrow(
          `--${flag}: expected true or false, got "${text}"`,
        );
      }
    });
  }

  for (const { argv, want } of [
    { argv: ["--debug", "--debug=false"], want: false },
    { argv: ["--debug=false", "--debug"], want: true },
    { argv: ["--no-debug", "--debug=true"], want: true },
    { argv: ["--debug=true", "--no-debug"], want: false },
    { argv: ["--debug=false", "--debug=true"], want: true },
    { argv: ["--no-debug", "--debug"], want: true },
    { argv: ["-d", "-d=false"], want: false },
    { argv: ["-d=1"], want: true },
  ]) {
    it(`uses the last boolean flag in "${argv.join(" ")}"`, () => {
      expect(compileConfig(argv, {}).debug).toBe(want);
    });
  }

  for (const row of booleanFlags) {
    it(`does not take the next argument as the value of --${row.flag}`, () => {
      for (const argv of [
        [`--${row.flag}`, "false"],
        [`--no-${row.flag}`, "true"],
      ]) {
        expect(() => compileConfig(argv, {})).toThrow("too many arguments");
      }
    });
  }

  it("does not rewrite arguments after --", () => {
    const command = addFlags(new Command().argument("<files...>"));

    command.parse(["--debug=false", "--", "--debug=true"], { from: "user" });

    expect(command.args).toEqual(["--debug=true"]);
    expect(command.opts()).toEqual({ debug: false });
  });

  for (const row of booleanFlags) {
    it(`treats an empty environment variable for --${row.flag} as unset`, () => {
      const env = { [envOf(row.flag)]: "" };

      expect(compileConfig([], env)[row.key]).toBe(
        compileConfig([], {})[row.key],
      );
    });
  }

  it.each([
    {
      name: "the container's memory limit",
      limitBytes: 800 * mib,
      want: 100 * mib,
    },
    {
      name: "the machine's memory without a container limit",
      limitBytes: 0,
      want: null,
    },
    {
      name: "the machine's memory when the container limit is higher",
      limitBytes: 2 ** 64,
      want: null,
    },
  ])(
    "defaults --max-request-memory to one eighth of $name",
    ({ limitBytes, want }) => {
      vi.spyOn(process, "constrainedMemory").mockReturnValue(limitBytes);
      onTestFinished(() => void vi.restoreAllMocks());

      const { maxRequestMemoryBytes } = compileConfig([], {});

      expect(maxRequestMemoryBytes).toBe(want ?? Math.floor(totalmem() / 8));
    },
  );

  it("has a test case for every flag", () => {
    const tested = new Set<string>(
      [...rows, ...booleanFlags].map((r) => r.flag),
    );

    expect(
      flags.map((flag) => flag.name).filter((n) => !tested.has(n)),
    ).toEqual([]);
  });

  it("prefers the flag over the environment variable, and the variable over the default", () => {
    const env = { TTL: "5s" };

    expect(compileConfig(["--ttl", "7s"], env).ttlNanos).toBe(7_000_000_000n);
    expect(compileConfig([], env).ttlNanos).toBe(5_000_000_000n);
    expect(compileConfig([], { TTL: "" }).ttlNanos).toBe(60_000_000_000n);
  });

  it("accepts -d and the alias --tls-server-certs-dir", () => {
    expect(compileConfig(["-d"], {}).debug).toBe(true);
    const alias = ["--tls-server-certs-dir", "/other"];
    expect(compileConfig(alias, {}).tlsCertsDir).toBe("/other");
    expect(
      compileConfig(["--tls-certs-dir", "/tls", ...alias], {}).tlsCertsDir,
    ).toBe("/tls");
  });

  for (const { argv, want } of [
    {
      argv: ["--address", "9443"],
      want: `--address: expected host:port, [ipv6]:port or :port with a port up to 65535, got "9443"`,
    },
    { argv: ["--address", "::1:9443"], want: "--address: expected host:port" },
    { argv: ["--address", ":65536"], want: "--address: expected host:port" },
    {
      argv: ["--max-recv-message-size", "0"],
      want: /--max-recv-message-size: expected MB .* from 1 to 2047 MB, got "0"/,
    },
    {
      argv: ["--max-recv-message-size", "4096"],
      want: "--max-recv-message-size: expected",
    },
    { argv: ["--max-module-size", "many"], want: `got "many"` },
    {
      argv: ["--module-memory-limit", "63Ki"],
      want: "such as 64Mi, from 64Ki to 65536 MB, got",
    },
    {
      argv: ["--module-memory-limit", "-1"],
      want: "--module-memory-limit: expected",
    },
    {
      argv: ["--module-stack-limit", "63"],
      want: 'such as 512Ki, from 64 to 65536 KB, got "63"',
    },
    {
      argv: ["--max-total-run-memory", "2Pi"],
      want: "--max-total-run-memory: expected",
    },
    {
      argv: ["--max-total-run-memory", "1023Ki"],
      want: `such as 64Mi, 0 or from 1 to 1048576 MB, got "1023Ki"`,
    },
    {
      argv: ["--max-cache-size", "1k"],
      want: '0 or from 1 to 1048576 MB, got "1k"',
    },
    {
      argv: ["--module-memory-limit", "1e8"],
      want: 'from 64Ki to 65536 MB, got "1e8"',
    },
    {
      argv: ["--ttl", "60"],
      want: /--ttl: expected a duration .* 2562047h, got "60"/,
    },
    { argv: ["--ttl", "-1s"], want: "--ttl: expected a duration" },
    {
      argv: ["--module-timeout", "0s"],
      want: "--module-timeout: expected a duration such as 30s, more than 0 and at most 24h",
    },
    { argv: ["--module-timeout", "25h"], want: "--module-timeout: expected" },
    {
      argv: ["--max-concurrent-runs", "-1"],
      want: '--max-concurrent-runs: expected an integer from 0 to 1000000, got "-1"',
    },
    {
      argv: ["--max-concurrent-runs", "1.5"],
      want: "--max-concurrent-runs: expected",
    },
    {
      argv: ["--max-concurrent-compiles", "0"],
      want: "--max-concurrent-compiles: expected an integer from 1",
    },
    {
      argv: ["--snapshots", "none"],
      want: "--snapshots: expected on or off",
    },
    {
      argv: ["--engine-workers", "0"],
      want: 'from 1 to 1024, got "0"',
    },
    {
      argv: ["--engine-workers", "1025"],
      want: 'from 1 to 1024, got "1025"',
    },
    {
      argv: ["--max-cached-modules", "1000001"],
      want: "--max-cached-modules: expected",
    },
    {
      argv: ["--max-tag-staleness", "-1s"],
      want: /--max-tag-staleness: expected a duration .* 87840h, got "-1s"/,
    },
    {
      argv: ["--insecure-registry", "http://reg.example"],
      want: "--insecure-registry: expected host[:port], comma-separated (",
    },
    {
      argv: ["--registry-ca", "reg.example"],
      want: "--registry-ca: expected host[:port]=file, comma-separated (",
    },
    {
      argv: ["--registry-token-server", "reg.example="],
      want: "--registry-token-server: expected host[:port]=host[:port], comma-separated (",
    },
    {
      argv: ["--warm-modules", "a,,b"],
      want: "--warm-modules: expected comma-separated, non-empty values",
    },
    {
      argv: ["--max-cache-size", "-1"],
      want: "--max-cache-size: expected MB",
    },
    {
      argv: ["--module-dir", ""],
      want: `--module-dir: expected a path, got ""`,
    },
    { argv: ["--record-max", "0"], want: "--record-max: expected" },
    {
      argv: ["--response-cache-size", "lots"],
      want: "--response-cache-size: expected",
    },
    { argv: ["--cache-dir", "a\0b"], want: "--cache-dir: expected a path" },
    {
      argv: ["-d=maybe"],
      want: `--debug: expected true or false, got "maybe"`,
    },
    {
      argv: ["--no-debug=true"],
      want: "unknown option '--no-debug=true'",
    },
    { argv: ["--inscure=true"], want: "unknown option '--inscure=true'" },
    { argv: ["--inscure"], want: "unknown option '--inscure'" },
    { argv: ["--ttl"], want: "option '--ttl <duration>' argument missing" },
    { argv: ["extra"], want: "too many arguments" },
  ]) {
    it(`refuses the arguments ${JSON.stringify(argv.join(" "))}`, () => {
      const compile = () => compileConfig(argv, {});

      expect(compile).toThrow(ConfigError);
      expect(compile).toThrow(want);
    });
  }

  it.each([
    {
      env: { TTL: "soon" },
      want: "--ttl (TTL): expected a duration",
    },
    {
      env: { INSECURE: "yes" },
      want: `--insecure (INSECURE): expected true or false, got "yes"`,
    },
  ])("names the environment variable when it refuses $env", ({ env, want }) => {
    expect(() => compileConfig([], env)).toThrow(want);
  });

  it("gives every flag a unique environment variable and shows both in the help", () => {
    const help = addFlags(new Command()).helpInformation();

    expect(new Set(flags.map((flag) => flag.env)).size).toBe(flags.length);
    for (const flag of flags) {
      expect(help).toContain(`--${flag.name}`);
      expect(help.replace(/\s+/g, " ")).toContain(`(${flag.env}`);
    }
    expect(help).not.toMatch(/^ *--no-/m);
    expect(help).not.toContain("tls-server-certs-dir");
  });

  it.each(["trust-cache-dir", "fast-first-compile", "warm-modules"])(
    "marks --%s as discouraged in the help, with an alternative",
    (name) => {
      const { options } = addFlags(new Command());
      const option = options.find(({ long }) => long === `--${name}`);

      expect(option?.description).toMatch(/Discouraged: .+\. Use .+ instead/);
    },
  );

  it("groups the help by topic, with other options last", () => {
    const help = addFlags(new Command()).helpInformation();

    expect(help.match(/^\w+:$/gm)).toEqual([
      "Server:",
      "Modules:",
      "Policy:",
      "Limits:",
      "Egress:",
      "Cache:",
      "Options:",
    ]);
    expect(help).toMatch(/\n\nOptions:\n +-h, --help .*\n$/);
    expect(help).not.toContain("--insecure <");
    expect(help).not.toContain("--insecure=");
  });

  it("mentions reloading only in the help of serve", () => {
    const helpOf = (command: Command) =>
      command.helpInformation().replace(/\s+/g, " ");

    expect(helpOf(addFlags(new Command()))).toContain(
      "policy; reloaded on change and on SIGHUP",
    );
    const once = helpOf(
      addFlags(new Command(), { names: ["sandbox-policy-file"] }),
    );
    expect(once).toContain(
      "the operator's Cedar policy. If unset, modules get no permissions (SANDBOX_POLICY_FILE)",
    );
    expect(once).not.toMatch(/reloaded|SIGHUP/);
  });
});
