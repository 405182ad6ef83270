import { rmSync } from "node:fs";
import path from "node:path";
import { beforeEach, describe, expect, it } from "vitest";
import { textWithDetail } from "../../../src/loader/error.js";
import {
  interceptTag,
  NOWHERE,
  openTagWorld,
  openWarmWorld,
  refusalOf,
  status,
} from "./tag-world.js";
import type { PullContext } from "../../../src/loader/index.js";
import type { ModuleSource } from "../../../src/common/ports.js";
import type { ScriptedRegistry } from "../../support/harness/registry/scripted-registry.js";
import { openScope, tagged, type TestLoader } from "../loading.js";
import { createRig, pull, type Rig, UNAVAILABLE, WASM } from "../pulling.js";

const HOUR_MS = 3_600_000;

describe("loader/oci/tags: fallback to the last known digest", () => {
  describe("fails during an outage when", () => {
    it("the tag was never resolved", async () => {
      const world = await openTagWorld();
      await world.registry.stop();
      const loader = world.open();

      const [unpinned, expecting] = await Promise.all([
        refusalOf(loader.load()),
        refusalOf(loader.load({ expectedDigest: NOWHERE })),
      ]);

      expect(unpinned.code).toBe("registry-unreachable");
      expect(textWithDetail(unpinned)).toBe(
        `cannot resolve module: module OCI ${world.ref}: ${world.registry.authority}: connection refused (ECONNREFUSED) (no earlier resolution of the tag is known)`,
      );
      expect(expecting.code).toBe("registry-unreachable");
      expect(expecting.detail).toMatch(
        new RegExp(
          `module.oci.expectedDigest ${NOWHERE} is not in .* this step$`,
        ),
      );
    });

    it("the tag's last digest is known but its manifest is not cached", async () => {
      const { world, digest } = await openWarmWorld();
      rmSync(path.join(world.cacheDir, "manifests"), { recursive: true });
      const loader = world.open();
      interceptTag(world, () => status(503));

      const unpinned = await refusalOf(loader.load());
      const expecting = await refusalOf(
        loader.load({ expectedDigest: digest }),
      );

      expect(unpinned.code).toBe("registry-unreachable");
      expect(unpinned.detail).toMatch(
        new RegExp(`resolved to ${digest} \\d s ago, which is not in`),
      );
      expect(expecting.code).toBe("registry-unreachable");
      expect(expecting.detail).toMatch(
        /expectedDigest \S+ is not in .* this step$/u,
      );
    });

    it.each([
      { name: "another repository", at: (host: string) => `${host}/a/c:v1` },
      { name: "another tag", at: (host: string) => `${host}/a/b:v2` },
      {
        name: "the tag in another letter case",
        at: (host: string) => `${host}/a/b:V1`,
      },
      {
        name: "another registry",
        at: (host: string) =>
          `${host.replace("127.0.0.1", "localhost")}/a/b:v1`,
      },
    ])("a last digest is known only for $name", async ({ at }) => {
      const { world, loader } = await openWarmWorld();
      world.registry.intercept(() => status(503));

      const refusal = await refusalOf(
        loader.load({}, at(world.registry.authority)),
      );

      expect(refusal.detail).toMatch(/no earlier resolution .* known$/u);
    });
  });

  describe("maxStalenessMs", () => {
    it("limits only steps without expectedDigest", async () => {
      const { world, digest, loader } = await openWarmWorld();
      interceptTag(world, () => status(503));

      loader.advance(HOUR_MS - 60_000);
      expect((await loader.load()).warning).toMatch(
        new RegExp(`using ${digest}, which the tag last resolved to$`, "u"),
      );
      loader.advance(61_000);
      const refusal = await refusalOf(loader.load());
      const expecting = await loader.load({ expectedDigest: digest });

      expect(refusal.code).toBe("registry-unreachable");
      expect(refusal.detail).toMatch(
        new RegExp(
          `; the tag resolved to ${digest} 360\\d s ago, --max-tag-staleness allows 3600 s$`,
          "u",
        ),
      );
      expect(expecting.content).toBe("one");
    });

    it("disables the fallback when 0, and names the flag", async () => {
      const { world, digest } = await openWarmWorld();
      const loader = world.open({
        tags: { resolveIntervalMs: 0, maxStalenessMs: 0 },
      });
      interceptTag(world, () => status(503));

      const refusal = await refusalOf(loader.load());
      const expecting = await loader.load({ expectedDigest: digest });

      expect(refusal.code).toBe("registry-unreachable");
      expect(refusal.detail).toMatch(
        /; --max-tag-staleness 0 allows no earlier resolution$/u,
      );
      expect(expecting.content).toBe("one");
    });

    it("disables the fallback when null, without naming the flag", async () => {
      const { world, digest } = await openWarmWorld();
      const loader = world.open({
        tags: { resolveIntervalMs: 0, maxStalenessMs: null },
      });
      interceptTag(world, () => status(503));

      const refusal = await refusalOf(loader.load());
      const expecting = await loader.load({ expectedDigest: digest });

      expect(refusal.code).toBe("registry-unreachable");
      expect(refusal.detail).toBe("Retry-After: 60 s");
      expect(expecting.content).toBe("one");
    });
  });

  it("warns once per outage and digest, and logs when the registry recovers", async () => {
    const { world, digest, loader } = await openWarmWorld();
    let isDown = true;
    interceptTag(world, () => (isDown ? status(503) : "pass"));
    const warnings = async () => [
      (await loader.load()).warning,
      (await loader.load()).warning,
    ];

    expect(await warnings()).toEqual([
      expect.stringContaining(`using ${digest}`),
      null,
    ]);
    // Another process reaches the registry and updates the tag's digest in the shared cache.
    isDown = false;
    loader.advance(5_001);
    const second = world.publish("two").manifestDigest;
    await world.open().load();
    isDown = true;
    expect(await warnings()).toEqual([
      expect.stringContaining(`using ${second}`),
      null,
    ]);
    isDown = false;
    loader.advance(5_001);
    expect(await warnings()).toEqual([null, null]);
    isDown = true;
    expect(await warnings()).toEqual([
      expect.stringContaining(`using ${second}`),
      null,
    ]);

    const key = world.ref;
    const stale = {
      level: "warn",
      message: "registry is unreachable; using the tag's last known digest",
    };
    const reason = `${world.registry.authority}: HTTP 503 Service Unavailable (Retry-After: 60 s)`;
    const ageMs = expect.any(Number) as number;
    expect(loader.lines).toEqual([
      { ...stale, fields: { ref: key, digest, ageMs, reason } },
      { ...stale, fields: { ref: key, digest: second, ageMs, reason } },
      {
        level: "info",
        fields: { ref: key, digest: second },
        message: "registry is reachable again",
      },
      { ...stale, fields: { ref: key, digest: second, ageMs, reason } },
    ]);
    expect(loader.counted.filter((line) => line.startsWith("tag"))).toEqual([
      ...Array<string>(4).fill("tag pointer"),
      ...Array<string>(2).fill("tag registry"),
      ...Array<string>(2).fill("tag pointer"),
    ]);
  });
});

describe("loader/oci/tags: the outage warning", () => {
  let rig: Rig;
  let registry: ScriptedRegistry;

  beforeEach(async () => {
    rig = createRig();
    registry = await rig.registry();
  });

  it("is repeated until one function response has included it", async () => {
    registry.addModule("a/b", { wasm: WASM, tag: "v1" });
    const source = tagged(`${registry.authority}/a/b:v1`);
    const loading = rig.loader();
    await pull(loading, source);
    registry.intercept(() => UNAVAILABLE);

    const first = await warningOf(loading, source);
    const second = await warningOf(loading, source);
    const third = await warningOf(loading, source);
    // Once one caller has reported the warning, no other caller receives it.
    second?.markReported();
    const after = await warningOf(loading, source);

    for (const warning of [first, second, third])
      expect(warning?.text).toMatch(/HTTP 503 .*; using sha256:/u);
    expect(after).toBeNull();
    const warned = loading.lines.filter(({ level }) => level === "warn");
    expect(warned).toHaveLength(1);
  });

  async function warningOf({ loader }: TestLoader, source: ModuleSource) {
    const context: PullContext = {
      credentialOf: () => null,
      redirectPolicy: null,
    };
    return (await loader.resolve(source, context, openScope())).warning;
  }
});
