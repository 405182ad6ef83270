import { describe, expect, it, vi } from "vitest";
import { createAccessProofs } from "../../../../src/loader/cache/access-checks.js";
import { refuse } from "../../../../src/loader/error.js";
import {
  createImages,
  type FetchedManifest,
} from "../../../../src/loader/oci/images/images.js";
import type { Puller, Registry } from "../../../../src/loader/oci/registry.js";
import { createAccessStore } from "../../../../src/loader/store/access-store.js";
import { createManifestStore } from "../../../../src/loader/store/manifest-store.js";
import { openScope } from "../../loading.js";
import { manualClock, recordingLogger } from "../../store/fixtures.js";
import { tempDir } from "../../../support/harness/workspace.js";
import { usedBytes } from "../../../support/heap.js";
import { sha256 } from "../../../support/digest.js";

const OCI_MANIFEST = "application/vnd.oci.image.manifest.v1+json";
const PULLER: Puller = {
  at: {
    registry: "h.test",
    repository: "a/b",
    location: "h.test/a/b",
    tag: null,
    digest: null,
  },
  credential: null,
  identity: "anonymous",
};
const MODULE = { digest: sha256("module"), sizeBytes: 6 };
const MANIFEST = { digest: sha256("manifest"), sizeBytes: 8 };

describe("loader/oci/images/images", () => {
  it.each([
    { name: "a Wasm layer", type: "application/wasm", form: "wasm" },
    {
      name: "a tar layer",
      type: "application/vnd.oci.image.layer.v1.tar",
      form: "tar",
    },
  ])(
    "caches only the digests and sizes, not the annotations, of a manifest with $name",
    async ({ type, form }) => {
      const cacheDir = tempDir();
      const manifest = fetched(annotated(type));
      const image = {
        digest: manifest.digest,
        inIndex: null,
        config: MODULE.digest,
        modules: [MODULE],
        form,
        manifest: MANIFEST,
      };
      const first = open(cacheDir);

      expect(await first.add(manifest, PULLER, openScope())).toStrictEqual(
        image,
      );
      expect(await first.cached(manifest.digest, PULLER)).toStrictEqual(image);
      // A second instance reads the manifest from disk.
      const second = open(cacheDir);
      expect(await second.cached(manifest.digest, PULLER)).toStrictEqual(image);
      expect(
        await second.pinned(manifest.digest, PULLER, openScope()),
      ).toStrictEqual(image);
    },
  );

  it("parses an invalid manifest only once for all callers", async () => {
    const images = open(tempDir());
    const manifest = fetched("{}");
    const read = () => refusalOf(images.add(manifest, PULLER, openScope()));

    const refusals = await Promise.all([read(), read()]);
    refusals.push(await read());

    // Parsing again would create a new error object.
    expect(refusals[0]).toMatchObject({ code: "artifact-invalid" });
    for (const refusal of refusals) expect(refusal).toBe(refusals[0]);
  });

  it("parses an invalid manifest again when its Content-Type changes", async () => {
    const images = open(tempDir());
    const { mediaType, ...untyped } = JSON.parse(
      annotated("application/wasm"),
    ) as {
      mediaType: string;
    };
    const manifest = fetched(JSON.stringify(untyped));
    const as = (contentType: string) =>
      images.add({ ...manifest, contentType }, PULLER, openScope());

    const refusal = await refusalOf(
      as("application/vnd.oci.image.index.v1+json"),
    );

    expect(refusal).toMatchObject({ code: "artifact-invalid" });
    expect(await as(mediaType)).toMatchObject({ modules: [MODULE] });
  });

  it("does not retain a large Content-Type header when caching a parse error", async () => {
    const images = open(tempDir());
    const refuse = (i: number) =>
      refusalOf(
        images.add(
          { ...fetched(`{"a":${i}}`), contentType: `${i}`.padEnd(60_000, "x") },
          PULLER,
          openScope(),
        ),
      );
    await refuse(0);
    const before = usedBytes();

    for (let i = 1; i <= 400; i++) await refuse(i);

    expect(usedBytes() - before).toBeLessThan(400 * 20_000);
    expect(await refuse(400)).toBe(await refuse(400));
  });

  it("does not retain a parsed manifest through the stack frames of its cached error", async () => {
    const images = open(tempDir());
    const refuse = (i: number) => {
      const layers = [{ padding: `${i}`.padEnd(200_000, "x") }];
      const manifest = { ...JSON.parse(annotated("application/wasm")), layers };
      return refusalOf(
        images.add(fetched(JSON.stringify(manifest)), PULLER, openScope()),
      );
    };
    await refuse(0);
    const before = usedBytes();

    for (let i = 1; i <= 100; i++) await refuse(i);

    expect(usedBytes() - before).toBeLessThan(100 * 50_000);
    expect(await refuse(100)).toBe(await refuse(100));
  });

  it("searches the unpacked modules once to explain a missing digest, however many layers are cached", async () => {
    const layersWith = vi.fn(() => new Set());
    const missing = refuse("module-not-found", "missing");
    const registry = { manifest: () => Promise.reject(missing) };
    const images = open(tempDir(), { registry, packed: { layersWith } });
    const image = JSON.parse(
      annotated("application/vnd.oci.image.layer.v1.tar"),
    );
    for (const count of [127, 128]) {
      const layers = Array(count).fill({ ...image.layers[0], annotations: {} });
      await images.add(
        fetched(JSON.stringify({ ...image, layers })),
        PULLER,
        openScope(),
      );
    }

    const pulling = images.pinned(sha256("missing"), PULLER, openScope());

    await expect(pulling).rejects.toBe(missing);
    expect(layersWith).toHaveBeenCalledTimes(1);
  });

  it("hides a cached parse error from a caller that was redirected", async () => {
    const images = open(tempDir());
    const manifest = fetched('{"crown":"hunter2","crown":"hunter2"}');
    await refusalOf(images.add(manifest, PULLER, openScope()));

    const refusal = await refusalOf(
      images.add({ ...manifest, redirectedTo: "in.test" }, PULLER, openScope()),
    );

    expect(refusal).toMatchObject({
      code: "artifact-invalid",
      message:
        "h.test redirected to another server, which did not send an image manifest with a module",
      detail: "redirected to in.test",
    });
  });
});

function open(cacheDir: string, overrides = {}) {
  const clock = manualClock();
  const { logger } = recordingLogger();
  return createImages({
    registry: unusedRegistry,
    proofs: createAccessProofs(
      createAccessStore(cacheDir, clock, logger),
      600_000,
      clock,
    ),
    manifests: createManifestStore(cacheDir, clock, logger),
    packed: { layersWith: () => new Set() },
    timeouts: { budgetMs: 5_000 },
    clock,
    logger,
    ...overrides,
  });
}

const unexpectedRequest = () =>
  Promise.reject(new Error("unexpected registry request"));
const unusedRegistry: Registry = {
  manifest: unexpectedRequest,
  check: unexpectedRequest,
  blob: unexpectedRequest,
};

function annotated(moduleType: string): string {
  const annotations = { "a.test/text": "long ".repeat(1_000) };
  const layer = (
    mediaType: string,
    { digest, sizeBytes: size }: typeof MODULE,
  ) => ({ mediaType, digest, size, annotations });
  return JSON.stringify({
    schemaVersion: 2,
    mediaType: OCI_MANIFEST,
    artifactType: "a/b",
    config: layer("application/vnd.wasm.config.v0+json", MODULE),
    layers: [
      layer(moduleType, MODULE),
      layer("application/vnd.wasmfn.manifest.v1+json", MANIFEST),
    ],
    annotations,
  });
}

/** A manifest as fetched anonymously. */
function fetched(text: string): FetchedManifest {
  return {
    bytes: Buffer.from(text),
    digest: sha256(text),
    contentType: OCI_MANIFEST,
    claimedDigest: null,
    usedCredential: false,
    redirectedTo: null,
  };
}

async function refusalOf(adding: Promise<unknown>): Promise<unknown> {
  return await adding.then(
    () => null,
    (thrown: unknown) => thrown,
  );
}
