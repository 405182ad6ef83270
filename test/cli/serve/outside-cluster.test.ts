import { mkdirSync, readdirSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import { describe, expect, it } from "vitest";

import {
  endpointAddressesOf,
  sharedCacheOf,
} from "../../../src/cli/serve/outside-cluster.js";
import type { Environment } from "../../../src/config/config.js";
import { settingsOf } from "../settings-of.js";
import { tempDir } from "../../support/harness/workspace.js";

const IN_CLUSTER = { KUBERNETES_SERVICE_HOST: "10.0.0.1" };
const LOCAL = ["--insecure", "--address", "127.0.0.1:9443"];

describe("cli/serve/outside-cluster HTTP endpoints", () => {
  const allInterfaces = (port: number) => ({ host: null, port });
  const loopback = (host: string, port: number) => ({
    host,
    port,
    orFreePort: true,
  });
  const endpointsOf = (argv: readonly string[], env: Environment = {}) =>
    endpointAddressesOf(settingsOf(argv, env), env);

  it.each(["127.0.0.1", "127.1.2.3", "localhost", "[::1]"])(
    "bind to loopback when an insecure server listens on %s",
    (host) => {
      const bare = host.replace(/[[\]]/gu, "");

      expect(endpointsOf(["--insecure", "--address", `${host}:1`])).toEqual({
        metrics: loopback(bare, 8080),
        health: loopback(bare, 8081),
      });
    },
  );

  it.each<{ name: string; argv: readonly string[]; env?: Environment }>([
    { name: "in a cluster", argv: LOCAL, env: IN_CLUSTER },
    { name: "with TLS", argv: LOCAL.slice(1) },
    { name: "when the server listens on all interfaces", argv: ["--insecure"] },
    {
      name: "when the server listens on a non-loopback address",
      argv: ["--insecure", "--address", "192.0.2.1:9443"],
    },
  ])("use the flags' default addresses $name", ({ argv, env }) => {
    expect(endpointsOf(argv, env)).toEqual({
      metrics: allInterfaces(8080),
      health: allInterfaces(8081),
    });
  });

  it("use an explicit address, and are disabled by an empty one", () => {
    const env = { METRICS_ADDRESS: ":8080" };

    expect(endpointsOf([...LOCAL, "--health-address="], env)).toEqual({
      metrics: allInterfaces(8080),
      health: null,
    });
  });
});

describe("cli/serve/outside-cluster cache", () => {
  function home(): string {
    const dir = tempDir();
    return dir;
  }
  const cacheOf = (env: Environment, ...argv: readonly string[]) =>
    sharedCacheOf(settingsOf(argv, env), env);

  it("is the user cache, with private permissions and one key for concurrent callers", async () => {
    const HOME = home();

    const caches = await Promise.all(
      Array.from({ length: 20 }, () => cacheOf({ HOME })),
    );

    const [first] = caches;
    expect(first?.cacheDir).toBe(join(HOME, ".cache/function-wasm"));
    expect(first?.artifactKey).toHaveLength(32);
    for (const cache of caches) expect(cache).toEqual(first);
    const modeOf = (path: string) =>
      statSync(join(HOME, ".cache/function-wasm", path)).mode & 0o777;
    expect([modeOf("compiled"), modeOf("compiled/key")]).toEqual([
      0o700, 0o600,
    ]);
  });

  it("replaces a truncated key", async () => {
    const HOME = home();
    const compiled = join(HOME, ".cache/function-wasm/compiled");
    mkdirSync(compiled, { recursive: true });
    writeFileSync(join(compiled, "key"), "half");

    const cache = await cacheOf({ HOME });

    expect(cache?.artifactKey).toHaveLength(32);
    expect(await cacheOf({ HOME })).toEqual(cache);
    expect(readdirSync(compiled)).toEqual(["key"]);
  });

  it.each<{ name: string; env?: Environment; argv?: readonly string[] }>([
    { name: "in a cluster", env: IN_CLUSTER },
    { name: "with --cache-dir", argv: ["--cache-dir", "/x"] },
    { name: "with CACHE_DIR", env: { CACHE_DIR: "/x" } },
    { name: "with --artifact-key-file", argv: ["--artifact-key-file", "/x"] },
    { name: "with --trust-cache-dir", argv: ["--trust-cache-dir"] },
    { name: "without HOME", env: { HOME: undefined } },
    { name: "when HOME is not a directory", env: { HOME: "/dev/null" } },
  ])(
    "is not shared with the user's commands $name",
    async ({ argv = [], env }) => {
      expect(await cacheOf({ HOME: home(), ...env }, ...argv)).toBeNull();
    },
  );
});
