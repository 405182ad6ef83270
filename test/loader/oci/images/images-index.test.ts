import { describe, expect, it } from "vitest";
import { textWithDetail } from "../../../../src/loader/error.js";
import type { Digest } from "../../../../src/common/ports.js";
import {
  NOWHERE,
  openTagWorld,
  refusalOf,
  type TagWorld,
} from "../tag-world.js";
import { tagged } from "../../loading.js";
import { requestKinds, createRig, failureOf, pull } from "../../pulling.js";

const INDEX = "application/vnd.oci.image.index.v1+json";
const MANIFEST = "application/vnd.oci.image.manifest.v1+json";

describe("loader/oci/images: a single-image index, as pushed by docker build", () => {
  it("loads by tag or digest, and uses the index's digest for pinning and expectedDigest", async () => {
    const world = await openTagWorld();
    const image = world.publish("one").manifestDigest;
    const digest = addIndex(world, [image], "v1");
    const pinned = `${world.registry.authority}/a/b@${digest}`;
    const want = { manifestDigest: digest, warning: null, content: "one" };

    expect(await world.open().load()).toEqual(want);
    expect(await world.open().load({ expectedDigest: digest })).toEqual(want);
    expect(await world.open().load({}, pinned)).toEqual(want);
    const refusal = await refusalOf(
      world.open().load({ expectedDigest: image }),
    );
    expect(textWithDetail(refusal)).toMatch(
      new RegExp(
        `resolves to ${digest}, .* is ${image} \\(that is the digest of a manifest in that index: `,
        "u",
      ),
    );
  });

  it("loads from the cache without network access", async () => {
    const world = await openTagWorld();
    const digest = addIndex(world, [world.publish("one").manifestDigest]);
    const pinned = `${world.registry.authority}/a/b@${digest}`;
    await world.open().load({}, pinned);
    await world.registry.stop();

    expect((await world.open().load({}, pinned)).content).toBe("one");
  });

  it("needs only a HEAD request while the tag is unchanged", async () => {
    const world = await openTagWorld();
    addIndex(world, [world.publish("one").manifestDigest], "v1");
    const loader = world.open();
    await loader.load();
    const before = world.requests().length;

    expect((await loader.load()).content).toBe("one");

    expect(world.requests().slice(before)).toEqual(["HEAD manifests/v1"]);
  });

  it("refuses a cached image that an index lists but the index's repository does not contain", async () => {
    const world = await openTagWorld();
    const image = world.publish("one").manifestDigest;
    await world.open().load();
    const digest = addIndex(world, [image], "v1", "evil/b");

    const refusal = await refusalOf(
      world.open().load({}, `${world.registry.authority}/evil/b@${digest}`),
    );

    expect(refusal.code).toBe("module-not-found");
  });

  it("falls back to the tag's earlier image when the index's image is unreachable", async () => {
    const world = await openTagWorld();
    world.publish("one");
    await world.open().load();
    const image = world.publish("two").manifestDigest;
    addIndex(world, [image], "v1");
    world.registry.intercept(({ path }) =>
      path.endsWith(image)
        ? { status: 503, headers: { "retry-after": "60" } }
        : "pass",
    );

    const loaded = await world.open().load();

    expect(loaded.content).toBe("one");
    expect(loaded.warning).toContain("HTTP 503");
  });

  it("refuses a nested or empty index", async () => {
    const world = await openTagWorld();
    const inner = addIndex(world, [world.publish("one").manifestDigest]);

    addIndex(world, [inner], "v1");
    const nested = await refusalOf(world.open().load());
    addIndex(world, [], "v1");
    const empty = await refusalOf(world.open().load());

    expect(nested.code).toBe("artifact-invalid");
    expect(nested.message).toContain("the image index contains another index");
    expect(empty.message).toMatch(/one manifest in it$/u);
  });
});

/** Publishes an index with the images and a BuildKit attestation. */
function addIndex(
  { registry }: TagWorld,
  images: readonly Digest[],
  tag?: string,
  repository = "a/b",
): Digest {
  const manifests = [
    ...images.map((digest) => ({
      mediaType: MANIFEST,
      digest,
      size: 1,
      platform: { architecture: "amd64", os: "linux" },
    })),
    {
      mediaType: MANIFEST,
      digest: NOWHERE,
      size: 1,
      annotations: {
        "vnd.docker.reference.digest": images[0] ?? NOWHERE,
        "vnd.docker.reference.type": "attestation-manifest",
      },
      platform: { architecture: "unknown", os: "unknown" },
    },
  ];
  return registry.addManifest(
    repository,
    { schemaVersion: 2, mediaType: INDEX, manifests },
    tag,
  );
}

it("loader/oci/images: refuses an invalid index for all concurrent callers with one GET", async () => {
  const rig = createRig();
  const registry = await rig.registry();
  registry.addManifest(
    "a/b",
    {
      schemaVersion: 2,
      mediaType: "application/vnd.oci.image.index.v1+json",
      manifests: [],
    },
    "v1",
  );
  const loading = rig.loader();
  const source = tagged(`${registry.authority}/a/b:v1`);

  const errors = await Promise.all(
    Array.from({ length: 20 }, () => failureOf(pull(loading, source))),
  );

  const message = errors[0]?.message ?? "";
  expect(message).toContain("to an image index");
  for (const error of errors)
    expect(error).toMatchObject({ code: "artifact-invalid", message });
  expect(requestKinds(registry)).toEqual(["GET manifests"]);
});
