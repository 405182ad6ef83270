import { writeFileSync } from "node:fs";
import path from "node:path";
import { describe, expect, it } from "vitest";
import { textWithDetail } from "../../../src/loader/error.js";
import type { Digest } from "../../../src/common/ports.js";
import { sourceParsers } from "../../support/source-parsers.js";
import { openScope } from "../loading.js";
import {
  interceptTag,
  createGate,
  NOWHERE,
  openTagWorld,
  openWarmWorld,
  refusalOf,
  status,
  type TagLoader,
} from "./tag-world.js";

describe("loader/oci/tags: expectedDigest", () => {
  it("loads the module when the tag resolves to the expected digest", async () => {
    const world = await openTagWorld();
    const { manifestDigest, layerDigest } = world.publish("one");

    const loaded = await world.open().load({ expectedDigest: manifestDigest });

    expect(loaded).toEqual({ manifestDigest, warning: null, content: "one" });
    // The tag is resolved once, and that manifest is used.
    expect(world.requests()).toEqual([
      "GET manifests/v1",
      `GET blobs/${layerDigest}`,
    ]);
  });

  it("refuses a mismatch without downloading or caching anything", async () => {
    const world = await openTagWorld();
    const { manifestDigest } = world.publish("one");
    const loader = world.open();
    const before = world.cached();

    const refusal = await refusalOf(loader.load({ expectedDigest: NOWHERE }));

    expect(refusal.code).toBe("expected-digest-mismatch");
    expect(refusal.message).toBe(
      `cannot resolve module: module OCI ${world.ref}: the tag resolves to ${manifestDigest}, module.oci.expectedDigest is ${NOWHERE}`,
    );
    expect(world.requests()).toEqual(["GET manifests/v1"]);
    expect(world.cached()).toEqual(before);
    // Nothing was cached, so there is no fallback during an outage.
    interceptTag(world, () => status(503));
    expect((await refusalOf(loader.load())).detail).toMatch(
      /no earlier resolution .* known$/u,
    );
  });

  it("adds a hint to the error when the expected digest identifies a layer or the config", async () => {
    const world = await openTagWorld();
    const { manifestDigest, layerDigest } = world.publish("one");
    const configDigest = world.registry.addBlob(Buffer.from("{}"));
    const messageFor = async (loader: TagLoader, expectedDigest: Digest) =>
      textWithDetail(await refusalOf(loader.load({ expectedDigest })));
    const wantFor = (digest: Digest, part: string) =>
      `cannot resolve module: module OCI ${world.ref}: the tag resolves to ${manifestDigest}, module.oci.expectedDigest is ${digest} (that is the digest of ${part} in that manifest: expected the digest of the manifest itself)`;
    const loader = world.open();

    // The hint comes from the fetched manifest, then from the cached hint, and last from the cached
    // image.
    const first = await messageFor(loader, layerDigest);
    const second = await messageFor(loader, layerDigest);
    const config = await messageFor(world.open(), configDigest);
    await loader.load();
    const cached = await messageFor(world.open(), layerDigest);

    const layer = wantFor(layerDigest, "a layer");
    expect([first, second, cached]).toEqual([layer, layer, layer]);
    expect(config).toBe(wantFor(configDigest, "the config"));
  });

  it("adds a hint to the error when the expected digest identifies a manifest in the index", async () => {
    const world = await openTagWorld();
    const { manifestDigest } = world.publish("one");
    const index = world.registry.addManifest(
      "a/b",
      {
        schemaVersion: 2,
        mediaType: "application/vnd.oci.image.index.v1+json",
        manifests: [{ digest: manifestDigest }],
      },
      "v1",
    );
    const loader = world.open();
    const loadExpecting = () =>
      refusalOf(loader.load({ expectedDigest: manifestDigest }));

    const before = await loadExpecting();
    await loader.load();
    const after = await loadExpecting();

    expect(textWithDetail(before)).toMatch(
      new RegExp(
        `resolves to ${index}, .* is ${manifestDigest} \\(that is the digest of a manifest in that index`,
        "u",
      ),
    );
    expect(textWithDetail(after)).toBe(textWithDetail(before));
  });

  it("refuses a moved tag even if the expected module is cached and still in the registry", async () => {
    const { world, digest, loader } = await openWarmWorld();
    const second = world.publish("two").manifestDigest;
    const before = world.cached();

    const refusal = await refusalOf(loader.load({ expectedDigest: digest }));

    expect(refusal.code).toBe("expected-digest-mismatch");
    expect(refusal.message).toContain(`resolves to ${second}`);
    expect(world.requests().slice(2)).toEqual([
      "HEAD manifests/v1",
      "GET manifests/v1",
    ]);
    expect(world.cached()).toEqual(before);
    // A reference pinned to the digest still loads.
    const at = `${world.registry.authority}/a/b@${digest}`;
    expect((await loader.load({}, at)).content).toBe("one");
  });

  it("checks each concurrent caller's expected digest separately", async () => {
    const world = await openTagWorld();
    const { manifestDigest } = world.publish("one");
    const loader = world.open();

    const [right, wrong, any] = await Promise.all([
      loader.load({ expectedDigest: manifestDigest }),
      refusalOf(loader.load({ expectedDigest: NOWHERE })),
      loader.load(),
    ]);

    expect([right.content, any.content]).toEqual(["one", "one"]);
    expect(wrong.code).toBe("expected-digest-mismatch");
    // Each caller reads its cache first, and one that misses the shared lookup sends a HEAD.
    const pulls = world.requests().filter((line) => line.startsWith("GET"));
    expect(pulls).toHaveLength(2);
  });

  it("refuses a multi-image index even when its digest is expected", async () => {
    const world = await openTagWorld();
    const other = world.publish("other").manifestDigest;
    const { manifestDigest } = world.publish("one");
    const expectedDigest = world.registry.addManifest(
      "a/b",
      {
        schemaVersion: 2,
        mediaType: "application/vnd.oci.image.index.v1+json",
        manifests: [{ digest: manifestDigest }, { digest: other }],
      },
      "v1",
    );
    const loader = world.open();
    const before = world.cached();

    const refusals = await Promise.all([
      refusalOf(loader.load()),
      refusalOf(loader.load({ expectedDigest })),
    ]);

    expect(refusals.map(({ code }) => code)).toEqual([
      "artifact-invalid",
      "artifact-invalid",
    ]);
    for (const { message } of refusals)
      expect(message).toMatch(
        new RegExp(`image index \\(.*: ${manifestDigest}, ${other}$`, "u"),
      );
    expect(world.cached()).toEqual(before);
  });

  it.each([
    { name: "sha512", text: `sha512:${"a".repeat(128)}` },
    { name: "sha384", text: `sha384:${"a".repeat(96)}` },
  ])("rejects a $name digest, which could never match", ({ text }) => {
    expect(sourceParsers.parseDigest(text)).toEqual({
      kind: "error",
      message: expect.stringContaining(
        `algorithm "${text.slice(0, 6)}" is not supported`,
      ) as string,
    });
  });

  describe("a reference pinned to a blob's digest", () => {
    it.each([
      {
        name: "that includes the digest of the reference's tag",
        tag: ":v1",
        hasTag: true,
      },
      { name: "when the reference has no tag", tag: "", hasTag: false },
    ])("fails with a hint $name", async ({ tag, hasTag }) => {
      const world = await openTagWorld();
      const { layerDigest, manifestDigest } = world.publish("one");
      const repository = `${world.registry.authority}/a/b${tag}`;
      const load = (digest: Digest) =>
        refusalOf(world.open().load({}, `${repository}@${digest}`));

      const refusal = await load(layerDigest);
      const unknown = await load(NOWHERE);

      const end = hasTag ? `; the tag v1 resolves to ${manifestDigest}` : "";
      expect(refusal.code).toBe("module-not-found");
      expect(refusal.message).toMatch(
        new RegExp(
          `HTTP 404 .*; ${layerDigest} is a layer or config blob: pin the digest of the manifest that lists it${end}$`,
          "u",
        ),
      );
      expect(unknown.message).not.toContain("is a layer or config blob");
      expect(unknown.message.endsWith(end)).toBe(true);
      // A manifest GET by tag would count against the pull rate limit.
      expect(world.requests()).not.toContain("GET manifests/v1");
    });

    it("gets a hint with the manifest's digest if the module is cached", async () => {
      const world = await openTagWorld();
      const { layerDigest, manifestDigest } = world.publish("one");
      const configDigest = world.registry.addBlob(Buffer.from("{}"));
      const loader = world.open();
      await loader.load();
      const load = async (digest: Digest) => {
        const ref = `${world.registry.authority}/a/b@${digest}`;
        return textWithDetail(await refusalOf(loader.load({}, ref)));
      };

      const messages = [await load(layerDigest), await load(configDigest)];

      expect(messages).toEqual([
        expect.stringMatching(
          `${layerDigest} is the digest of a layer in the manifest ${manifestDigest}: pin the manifest's digest instead\\)$`,
        ),
        expect.stringMatching(
          `${configDigest} is the digest of the config in the manifest ${manifestDigest}`,
        ),
      ]);
    });

    it("gets no hint about a manifest that only another credential has pulled", async () => {
      const world = await openTagWorld();
      const { layerDigest, manifestDigest } = world.publish("one");
      world.registry.requireBasic({ username: "alice", password: "hunter2" });
      world.registry.intercept(({ path: requestPath }) =>
        requestPath.endsWith(`/manifests/${layerDigest}`)
          ? status(404)
          : "pass",
      );
      const loader = world.open();
      await loader.load({ user: "alice" });
      const ref = `${world.registry.authority}/a/b@${layerDigest}`;

      const load = async (user: string) =>
        textWithDetail(await refusalOf(loader.load({ user }, ref)));

      expect(await load("alice")).toContain(manifestDigest);
      expect(await load("bob")).not.toContain(manifestDigest);
    });
  });

  describe("with a digest in the reference", () => {
    it("requires the reference's digest to equal expectedDigest, without contacting the registry", async () => {
      const { world, digest, loader } = await openWarmWorld();
      const at = `${world.ref}@${digest}`;

      const refusal = await refusalOf(
        loader.load({ expectedDigest: NOWHERE }, at),
      );
      const loaded = await loader.load({ expectedDigest: digest }, at);

      expect(refusal.code).toBe("expected-digest-mismatch");
      expect(refusal.message).toBe(
        `cannot resolve module: module OCI ${at}: the reference is pinned to ${digest}, module.oci.expectedDigest is ${NOWHERE}`,
      );
      expect(loaded.content).toBe("one");
      expect(world.requests()).toHaveLength(2);
    });
  });

  describe("while the registry is unreachable", () => {
    it("serves the expected module from the cache, regardless of the tag's last known digest", async () => {
      const world = await openTagWorld();
      const first = world.publish("one").manifestDigest;
      await world.open().load({ expectedDigest: first });
      world.publish("two");
      await world.open().load();
      interceptTag(world, () => status(503));
      const loader = world.open();

      expect((await loader.load({ expectedDigest: first })).content).toBe(
        "one",
      );
      expect((await loader.load()).content).toBe("two");
    });

    it("has no last known digest to fall back to if only steps with expectedDigest loaded the tag", async () => {
      const world = await openTagWorld();
      const { manifestDigest } = world.publish("one");
      const loader = world.open();
      await loader.load({ expectedDigest: manifestDigest });
      interceptTag(world, () => status(503));

      expect((await refusalOf(loader.load())).detail).toMatch(
        /no earlier resolution .* known$/u,
      );
    });

    it("reports both the outage and the tag's last digest on a cache miss", async () => {
      const { world, digest, loader } = await openWarmWorld();
      interceptTag(world, () => status(503));
      const outage = `${world.registry.authority}: HTTP 503 Service Unavailable`;

      const refusal = await refusalOf(loader.load({ expectedDigest: NOWHERE }));

      expect(refusal.code).toBe("registry-unreachable");
      expect(textWithDetail(refusal)).toBe(
        `cannot resolve module: module OCI ${world.ref}: ${outage} (Retry-After: 60 s; module.oci.expectedDigest ${NOWHERE} is not in the cache for this step, and the tag last resolved to ${digest})`,
      );
      expect(refusal.cause).toMatchObject({ message: outage });
    });
  });
});

describe("loader/oci/tags: tag updates", () => {
  it("a running loader picks up a moved tag", async () => {
    const world = await openTagWorld();
    const first = world.publish("one").manifestDigest;
    const loader = world.open();
    const before = await loader.load();
    const second = world.publish("two").manifestDigest;
    const after = await loader.load();

    expect([before, after]).toEqual([
      { manifestDigest: first, warning: null, content: "one" },
      { manifestDigest: second, warning: null, content: "two" },
    ]);
    expect(loader.lines).toContainEqual({
      level: "info",
      fields: { ref: world.ref, digest: second, before: first },
      message: "tag resolves to a new digest",
    });
    expect(loader.counted.filter((line) => line.startsWith("tag"))).toEqual([
      "tag registry",
      "tag registry",
    ]);
  });

  it("a restarted loader serves the cached module during an outage", async () => {
    const { world, digest, loader } = await openWarmWorld();
    await world.registry.stop();

    const loaded = await loader.load();

    expect(loaded).toMatchObject({ manifestDigest: digest, content: "one" });
    expect(loaded.warning).toContain("connection refused");
  });

  it("a tag and a file with the same content yield the same module digest", async () => {
    const { world } = await openWarmWorld();
    writeFileSync(path.join(world.cacheDir, "m.wasm"), "one");
    const { loader } = world.open({ moduleDir: world.cacheDir });
    const { moduleDigest } = world.publish("one");

    const { module } = await loader.resolve(
      { type: "Path", path: "m.wasm", manifestPath: null },
      { credentialOf: () => null, redirectPolicy: null },
      openScope(),
    );

    expect(module.digest).toBe(moduleDigest);
  });

  it("a tag that moves during a load does not mix two modules", async () => {
    const world = await openTagWorld();
    const { manifestDigest } = world.publish("one");
    world.registry.intercept(({ path: requestPath }) => {
      if (requestPath.includes("/blobs/")) world.publish("two");
      return "pass";
    });

    expect(await world.open().load()).toEqual({
      manifestDigest,
      warning: null,
      content: "one",
    });
  });

  it("a late response to an earlier lookup does not revert the tag's last known digest", async () => {
    const world = await openTagWorld();
    const first = world.publish("one").manifestDigest;
    const gate = createGate();
    let isHeld = true;
    // Delay the first response, which returns the old digest.
    world.registry.intercept(async ({ path: requestPath }) => {
      if (!requestPath.endsWith("/manifests/v1") || !isHeld) return "pass";
      isHeld = false;
      await gate.pass();
      return {
        status: 307,
        headers: { location: `/v2/a/b/manifests/${first}` },
      };
    });
    const slow = world.open();
    const load = slow.load();
    await gate.reached;
    const second = world.publish("two").manifestDigest;
    const other = world.open();
    other.advance(1_000);
    await other.load();
    slow.advance(2_000);
    gate.open();
    expect((await load).manifestDigest).toBe(first);

    interceptTag(world, () => status(503));
    const later = world.open();
    later.advance(2_000);
    expect((await later.load()).manifestDigest).toBe(second);
  });
});
