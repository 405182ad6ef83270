import { describe, expect, it } from "vitest";
import {
  interceptTag,
  NOWHERE,
  openTagWorld,
  openWarmWorld,
  refusalOf,
} from "./tag-world.js";

const HEAD = "HEAD manifests/v1";
const GET = "GET manifests/v1";

describe("loader/oci/tags: avoiding manifest GETs, which count against pull rate limits", () => {
  it("sends only HEAD for an unchanged tag, even after a restart", async () => {
    const { world, digest, loader } = await openWarmWorld();

    await loader.load();
    await loader.load({ expectedDigest: digest });
    await world.open().load({ expectedDigest: digest });

    expect(world.requests().slice(2)).toEqual([HEAD, HEAD, HEAD]);
  });

  it("sends one GET after the tag has moved", async () => {
    const { world, loader } = await openWarmWorld();
    world.publish("two");

    const contents = [
      (await loader.load()).content,
      (await loader.load()).content,
    ];

    expect(contents).toEqual(["two", "two"]);
    expect(world.requests().filter((line) => line.includes("/v1"))).toEqual([
      GET,
      HEAD,
      GET,
      HEAD,
    ]);
  });

  it("falls back to GET when HEAD returns no digest or is refused", async () => {
    const { world, loader } = await openWarmWorld();
    let status = 200;
    interceptTag(world, ({ method }) =>
      method === "HEAD" ? { status } : "pass",
    );

    await loader.load();
    status = 405;
    await loader.load();

    expect(world.requests().slice(2)).toEqual([HEAD, GET, HEAD, GET]);
  });

  it("sends a GET when only another credential has pulled the manifest", async () => {
    const world = await openTagWorld();
    const { manifestDigest: expectedDigest } = world.publish("one");
    world.registry.intercept(({ headers }) =>
      headers.authorization === undefined
        ? { status: 401, headers: { "www-authenticate": 'Basic realm="r"' } }
        : "pass",
    );
    const loader = world.open();
    await loader.load({ user: "alice" });
    const before = world.requests().length;

    await loader.load({ user: "bob", expectedDigest });

    // One anonymous GET, then one with the credential.
    expect(world.requests().slice(before, before + 2)).toEqual([GET, GET]);
  });

  it("sends one GET for each new digest that does not match expectedDigest", async () => {
    const { world, digest, loader } = await openWarmWorld();
    const second = world.publish("two").manifestDigest;
    const expecting = { expectedDigest: digest };

    const first = await refusalOf(loader.load(expecting));
    const again = await refusalOf(loader.load(expecting));
    const others = await refusalOf(loader.load({ expectedDigest: NOWHERE }));

    expect(first.message).toContain(`resolves to ${second}, `);
    expect(again.message).toBe(first.message);
    expect(others.message).toContain(`resolves to ${second}, `);
    expect(world.requests().slice(2)).toEqual([HEAD, GET, HEAD, HEAD]);

    const third = world.publish("three").manifestDigest;
    expect((await refusalOf(loader.load(expecting))).message).toContain(third);
    expect(world.requests().slice(6)).toEqual([HEAD, GET]);
    // A step that expects the new digest can load it.
    expect((await loader.load({ expectedDigest: third })).content).toBe(
      "three",
    );
    expect((await loader.load()).content).toBe("three");
  });

  it("sends only one GET for a manifest without a module", async () => {
    const world = await openTagWorld();
    world.registry.addManifest("a/b", Buffer.from('{"schemaVersion":2}'), "v1");
    const loader = world.open();

    const first = await refusalOf(loader.load());
    const again = await refusalOf(loader.load());

    expect(first.code).toBe("artifact-invalid");
    expect(again.message).toBe(first.message);
    expect(world.requests()).toEqual([GET, HEAD]);
  });

  it("does not retry a 429 without Retry-After", async () => {
    const world = await openTagWorld();
    world.publish("one");
    interceptTag(world, () => ({ status: 429 }));

    const refusal = await refusalOf(world.open().load());

    expect(refusal.message).toContain("HTTP 429 Too Many Requests");
    expect(world.requests()).toEqual([GET]);
  });
});
