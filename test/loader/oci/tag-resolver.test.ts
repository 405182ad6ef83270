import { describe, expect, it } from "vitest";
import { createRequestScope } from "../../../src/common/request-scope.js";
import {
  interceptTag,
  createGate,
  NOWHERE,
  openTagWorld,
  openWarmWorld,
  refusalOf,
  status,
} from "./tag-world.js";
import { tagged } from "../loading.js";
import { requestKinds, createRig, failureOf, pull, WASM } from "../pulling.js";

describe("loader/oci/tag-resolver", () => {
  it("shares one lookup between concurrent callers", async () => {
    const world = await openTagWorld();
    const { layerDigest } = world.publish("one");
    const loader = world.open();

    const loads = await Promise.all(
      Array.from({ length: 5 }, () => loader.load()),
    );

    expect(loads.map(({ content }) => content)).toEqual(Array(5).fill("one"));
    expect(world.requests()).toEqual([
      "GET manifests/v1",
      `GET blobs/${layerDigest}`,
    ]);
  });

  it("does not share a lookup between different credentials", async () => {
    const world = await openTagWorld();
    world.publish("one");
    const login = { username: "alice", password: "hunter2" };
    world.registry.requireBasic(login);
    const loader = world.open();

    const [alice, ...others] = await Promise.allSettled([
      loader.load({ user: "alice" }),
      loader.load({ user: "mallory" }),
      loader.load(),
    ]);

    expect(alice).toMatchObject({ value: { content: "one" } });
    for (const other of others)
      expect(other).toMatchObject({ reason: { code: "registry-auth-failed" } });
  });

  it("--tag-resolve-interval: reuses a resolution until the interval has passed", async () => {
    const world = await openTagWorld();
    const first = world.publish("one").manifestDigest;
    const loader = world.open({
      tags: { resolveIntervalMs: 60_000, maxStalenessMs: 0 },
    });
    const contents = [(await loader.load()).content];
    const second = world.publish("two").manifestDigest;

    loader.advance(50_000);
    contents.push((await loader.load()).content);
    contents.push((await loader.load({ expectedDigest: first })).content);
    loader.advance(10_001);
    contents.push((await loader.load()).content);
    contents.push((await loader.load({ expectedDigest: second })).content);

    expect(contents).toEqual(["one", "one", "one", "two", "two"]);
    expect(
      world.requests().filter((line) => line === "GET manifests/v1"),
    ).toHaveLength(2);
    expect(loader.counted.filter((line) => line.startsWith("tag"))).toEqual([
      "tag registry",
      "tag cache",
      "tag cache",
      "tag registry",
      "tag cache",
    ]);
  });

  it("--tag-resolve-interval: stops reusing a resolution when access must be re-verified", async () => {
    const world = await openTagWorld();
    world.publish("one");
    world.registry.requireBasic({ username: "alice", password: "hunter2" });
    const loader = world.open({
      tags: { resolveIntervalMs: 86_400_000, maxStalenessMs: 0 },
      accessRecheckIntervalMs: 600_000,
    });
    await loader.load({ user: "alice" });
    world.registry.requireBasic({ username: "bob", password: "hunter2" });

    loader.advance(500_000);
    expect((await loader.load({ user: "alice" })).content).toBe("one");
    loader.advance(100_001);

    expect((await refusalOf(loader.load({ user: "alice" }))).code).toBe(
      "registry-auth-failed",
    );
  });

  it("--tag-resolve-interval: does not reuse another credential's resolution", async () => {
    const world = await openTagWorld();
    world.publish("one");
    world.registry.requireBasic({ username: "alice", password: "hunter2" });
    const loader = world.open({
      tags: { resolveIntervalMs: 60_000, maxStalenessMs: 3_600_000 },
    });
    const { manifestDigest } = await loader.load({ user: "alice" });

    const refusals = [
      await refusalOf(loader.load()),
      await refusalOf(loader.load({ user: "mallory" })),
    ];

    expect(refusals.map(({ code }) => code)).toEqual([
      "registry-auth-failed",
      "registry-auth-failed",
    ]);
    // The outage fallback also refuses this caller: the tag's stored digest does not record who may
    // access it.
    world.registry.intercept(() => status(503));
    const offline = await refusalOf(loader.load({ user: "mallory" }));
    expect(offline.detail).toMatch(/refused the last request/u);
    const expectedDigest = manifestDigest ?? NOWHERE;
    expect(
      (await refusalOf(loader.load({ user: "mallory", expectedDigest })))
        .detail,
    ).toMatch(/refused the last request/u);
    expect((await loader.load({ user: "alice" })).content).toBe("one");
    expect((await loader.load({ user: "alice", expectedDigest })).content).toBe(
      "one",
    );
  });

  it("does not query a registry that was unreachable in the last 5 s", async () => {
    const world = await openTagWorld();
    world.publish("one");
    const loader = world.open();
    let isDown = true;
    world.registry.intercept(() => {
      if (!isDown) return "pass";
      // Leave no time for a retry.
      loader.advance(4_900);
      return "drop";
    });

    await refusalOf(loader.load());
    loader.advance(3_600);
    const refusal = await refusalOf(loader.load({ expectedDigest: NOWHERE }));
    expect(refusal.code).toBe("registry-unreachable");
    expect(refusal.message).toContain("the connection was closed");
    expect(world.requests()).toEqual(["GET manifests/v1"]);

    isDown = false;
    loader.advance(1_401);
    expect((await loader.load()).content).toBe("one");
  });

  it("retries a registry 5 s after a 503, and keeps querying other registries", async () => {
    const { world, loader } = await openWarmWorld();
    const other = await openWarmWorld();
    let isDown = true;
    interceptTag(world, () => (isDown ? status(503) : "pass"));

    expect((await loader.load()).warning).toContain("HTTP 503");
    expect((await loader.load({}, other.world.ref)).content).toBe("one");
    isDown = false;
    expect((await loader.load()).warning).toBeNull();
    loader.advance(5_001);
    expect((await loader.load()).warning).toBeNull();
    expect(loader.counted.filter((line) => line.startsWith("tag"))).toEqual([
      "tag pointer",
      "tag registry",
      "tag pointer",
      "tag registry",
    ]);
  });

  it("reuses one token across lookups", async () => {
    const world = await openTagWorld();
    world.publish("one");
    world.registry.requireBearer(null);
    const loader = world.open();

    await loader.load();
    await loader.load();

    const paths = world.registry.requests.map((request) => request.path);
    expect(paths.filter((line) => line === "/token")).toHaveLength(1);
  });

  it("continues a cancelled request's module download for the next request", async () => {
    const world = await openTagWorld();
    world.publish("one");
    const gate = createGate();
    world.registry.intercept(async ({ path }) => {
      if (path.includes("/blobs/")) await gate.pass();
      return "pass" as const;
    });
    const loader = world.open();
    const cancelledScope = createRequestScope({ deadlineAtMs: Infinity });

    const cancelled = refusalOf(loader.load({ scope: cancelledScope }));
    await gate.reached;
    cancelledScope.cancel();
    expect((await cancelled).code).toBe("resolve-cancelled");
    const next = loader.load();
    gate.open();

    expect((await next).content).toBe("one");
    expect(
      world.requests().filter((line) => line.includes(" blobs/")),
    ).toHaveLength(1);
  });
});

it("loader/oci/tag-resolver: --tag-resolve-interval: does not reuse a resolution for a step that expects another digest", async () => {
  const rig = createRig();
  const registry = await rig.registry();
  const source = tagged(`${registry.authority}/a/b:v1`);
  const first = registry.addModule("a/b", { wasm: WASM, tag: "v1" });
  const loading = rig.loader({
    tags: { resolveIntervalMs: 60_000, maxStalenessMs: 0 },
  });
  await pull(loading, source);
  const moved = Buffer.from("\0asm\x01\0\0\0 moved");
  const second = registry.addModule("a/b", { wasm: moved, tag: "v1" });

  const { bytes } = await pull(loading, {
    ...source,
    expectedDigest: second.manifestDigest,
  });
  const refused = await failureOf(
    pull(loading, { ...source, expectedDigest: first.manifestDigest }),
  );

  expect(bytes).toEqual(moved);
  expect(refused.code).toBe("expected-digest-mismatch");
  expect(
    requestKinds(registry).filter((each) => each.endsWith(" manifests")),
  ).toEqual(["GET", "HEAD", "GET", "HEAD"].map((each) => `${each} manifests`));
});
