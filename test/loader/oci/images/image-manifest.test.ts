import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { LoaderError } from "../../../../src/loader/error.js";
import { readImageManifest } from "../../../../src/loader/oci/images/image-manifest.js";

const OCI = "application/vnd.oci.image.manifest.v1+json";
const OCI_INDEX = "application/vnd.oci.image.index.v1+json";
const DOCKER = "application/vnd.docker.distribution.manifest.v2+json";
const DOCKER_LIST = "application/vnd.docker.distribution.manifest.list.v2+json";

const digest = (hex: string) => `sha256:${hex.repeat(64)}`;
const layer = (mediaType: string, hex = "b") => ({
  mediaType,
  digest: digest(hex),
  size: 7,
});
const MANIFEST = {
  schemaVersion: 2,
  mediaType: OCI,
  config: layer("application/vnd.wasm.config.v0+json", "a"),
  layers: [layer("application/wasm")],
};
const UNTYPED = { ...MANIFEST, mediaType: undefined };
const INDEX = {
  schemaVersion: 2,
  mediaType: OCI_INDEX,
  manifests: [
    { ...layer(OCI, "c"), platform: { os: "wasip1", architecture: "wasm" } },
  ],
};
const indexRefusal = (mediaType: string) =>
  `the reference resolves to an image index (${mediaType}), expected an image manifest: pin the digest of one manifest in it`;
const SCHEMA_1 =
  "expected an image manifest, got a Docker schema 1 manifest, which has no media types";
const CHILD = `${digest("c")} (wasip1/wasm)`;

describe("loader/oci/images/image-manifest", () => {
  it("reads an image manifest", () => {
    const manifest = read({
      ...MANIFEST,
      artifactType: "application/x",
      annotations: { a: "b" },
      subject: layer(OCI, "d"),
      somethingNew: [1],
    });

    expect(manifest).toEqual({
      mediaType: OCI,
      artifactType: "application/x",
      config: {
        mediaType: "application/vnd.wasm.config.v0+json",
        digest: digest("a"),
        sizeBytes: 7,
        annotations: new Map(),
      },
      layers: [
        {
          mediaType: "application/wasm",
          digest: digest("b"),
          sizeBytes: 7,
          annotations: new Map(),
        },
      ],
      annotations: new Map([["a", "b"]]),
    });
  });

  it.each([
    {
      name: "the mediaType field",
      document: MANIFEST,
      contentType: null,
      want: OCI,
    },
    {
      name: "the mediaType field despite another Content-Type",
      document: MANIFEST,
      contentType: DOCKER,
      want: OCI,
    },
    {
      name: "the mediaType field despite an index Content-Type",
      document: MANIFEST,
      contentType: OCI_INDEX,
      want: OCI,
    },
    {
      name: "a Docker mediaType field",
      document: { ...MANIFEST, mediaType: DOCKER },
      contentType: OCI,
      want: DOCKER,
    },
    {
      name: "Content-Type when mediaType is absent",
      document: UNTYPED,
      contentType: DOCKER,
      want: DOCKER,
    },
    {
      name: "Content-Type with a parameter",
      document: UNTYPED,
      contentType: `${DOCKER.toUpperCase()} ; charset=utf-8`,
      want: DOCKER,
    },
    {
      name: "the OCI default for a static file's Content-Type",
      document: UNTYPED,
      contentType: "application/octet-stream",
      want: OCI,
    },
    {
      name: "the OCI default when neither is set",
      document: UNTYPED,
      contentType: null,
      want: OCI,
    },
    {
      name: "the OCI default when mediaType is null",
      document: { ...MANIFEST, mediaType: null, artifactType: null },
      contentType: null,
      want: OCI,
    },
  ])("takes the media type from $name", ({ document, contentType, want }) => {
    const manifest = read(document, contentType);

    expect(manifest).toMatchObject({ mediaType: want, artifactType: null });
  });

  describe("refuses an index", () => {
    it.each([
      {
        name: "identified by its mediaType field",
        document: INDEX,
        contentType: OCI,
        want: `${indexRefusal(OCI_INDEX)}: ${CHILD}`,
      },
      {
        name: "in Docker's manifest list format",
        document: { ...INDEX, mediaType: DOCKER_LIST },
        contentType: null,
        want: `${indexRefusal(DOCKER_LIST)}: ${CHILD}`,
      },
      {
        name: "identified by Content-Type",
        document: { schemaVersion: 2 },
        contentType: DOCKER_LIST,
        want: indexRefusal(DOCKER_LIST),
      },
      {
        name: "identified by its manifests field",
        document: { schemaVersion: 2, manifests: INDEX.manifests },
        contentType: null,
        want: `${indexRefusal(OCI_INDEX)}: ${CHILD}`,
      },
      {
        name: "identified by mediaType even though it has layers",
        document: { ...MANIFEST, mediaType: OCI_INDEX },
        contentType: OCI,
        want: indexRefusal(OCI_INDEX),
      },
      {
        name: "with many children, some malformed",
        document: {
          ...INDEX,
          manifests: [
            {
              ...layer(OCI, "1"),
              platform: { os: "a\n", architecture: "b", variant: "c" },
            },
            { ...layer(OCI, "2"), platform: { os: 5, architecture: ["x"] } },
            layer(OCI, "3"),
            "4",
            { digest: "evil\u202e" },
            layer(OCI, "6"),
            layer(OCI, "7"),
          ],
        },
        contentType: null,
        want: String.raw`manifest in it: ${digest("1")} (a\u000a/b/c), ${digest("2")}, ${digest("3")}, 2 more`,
      },
      {
        name: "with an oversized platform, which is truncated",
        document: {
          ...INDEX,
          manifests: [
            { ...layer(OCI, "1"), platform: { os: "x".repeat(1e5) } },
          ],
        },
        contentType: null,
        want: `(${"x".repeat(40)}…)`,
      },
    ])("$name", ({ document, contentType, want }) => {
      expect(refusal(json(document), contentType)).toMatch(ending(want));
    });

    it.each([
      { name: "with a mediaType", document: MANIFEST },
      { name: "without a mediaType", document: UNTYPED },
    ])(
      "disguised as an image manifest $name, with both layers and manifests",
      ({ document }) => {
        const both = { ...document, manifests: [] };

        expect(refusal(json(both), OCI)).toBe(
          'expected an image manifest, got an ambiguous document with a "manifests" field, as in an index',
        );
      },
    );
  });

  describe("refuses", () => {
    it.each([
      {
        name: "an empty body",
        text: "",
        want: "expected an image manifest, got an empty response",
      },
      {
        name: "a body with only whitespace",
        text: " \r\n",
        want: "expected an image manifest, got an empty response",
      },
      {
        name: "an HTML page",
        text: "\n<!doctype html><p>sign in",
        want: "expected an image manifest, got an HTML or XML page",
      },
      {
        name: "invalid JSON",
        text: "404 page not found\u202e",
        want: "the manifest is invalid: it is not JSON",
      },
      {
        name: "a JSON array",
        text: "[]",
        want: "manifest: expected an object, got a list",
      },
      {
        name: "a duplicate layers field",
        text: `{"layers": [], ${JSON.stringify(MANIFEST).slice(1)}`,
        want: 'the manifest is invalid: an object has the field "layers" twice',
      },
      {
        name: "a Docker schema 1 manifest",
        text: JSON.stringify({ schemaVersion: 1, fsLayers: [] }),
        want: SCHEMA_1,
      },
      {
        name: "a Docker schema 1 media type",
        text: JSON.stringify({
          schemaVersion: 2,
          mediaType:
            "application/vnd.docker.distribution.manifest.v1+prettyjws",
        }),
        want: SCHEMA_1,
      },
      {
        name: "an unknown media type",
        text: JSON.stringify({ ...MANIFEST, mediaType: "text/x\n" }),
        want: String.raw`expected an image manifest, got the media type "text/x\u000a"`,
      },
      {
        name: "a mediaType that is not a string",
        text: JSON.stringify({ ...MANIFEST, mediaType: [OCI] }),
        want: "manifest.mediaType: expected text, got a list",
      },
      {
        name: "an unknown schemaVersion",
        text: JSON.stringify({ ...MANIFEST, schemaVersion: 3 }),
        want: "manifest.schemaVersion: expected 2, got 3",
      },
      {
        name: "a JSON error response",
        text: JSON.stringify({ errors: [{ code: "DENIED" }] }),
        want: "manifest.schemaVersion: expected 2, got nothing",
      },
      {
        name: "a manifest without config",
        text: JSON.stringify({ ...MANIFEST, config: undefined }),
        want: "manifest.config: expected an object, got nothing",
      },
      {
        name: "a manifest without layers",
        text: JSON.stringify({ ...MANIFEST, layers: null }),
        want: "manifest.layers: expected a list, got nothing",
      },
      {
        name: "an invalid layer descriptor",
        text: JSON.stringify({ ...MANIFEST, layers: [layer(OCI), 5] }),
        want: "manifest.layers[1]: expected an object, got 5",
      },
      {
        name: "129 layers",
        text: JSON.stringify({
          ...MANIFEST,
          layers: Array.from({ length: 129 }, () => layer("a/b")),
        }),
        want: "the manifest has 129 layers, at most 128 are allowed",
      },
      {
        name: "annotations that are not strings",
        text: JSON.stringify({ ...MANIFEST, annotations: { a: 1 } }),
        want: 'manifest.annotations["a"]: expected text, got 1',
      },
    ])("$name", ({ text, want }) => {
      expect(refusal(Buffer.from(text), OCI)).toMatch(starting(want));
    });

    it("a manifest with more than 128 layers, but accepts exactly 128", () => {
      const layers = Array.from({ length: 128 }, () => layer("a/b"));

      expect(read({ ...MANIFEST, layers }).layers).toHaveLength(128);
    });
  });

  it("throws only a LoaderError with a short one-line message for arbitrary bytes", async () => {
    const member = fc.constantFrom(
      "schemaVersion",
      "mediaType",
      "config",
      "layers",
      "manifests",
      "annotations",
      "artifactType",
    );
    const document = fc
      .dictionary(member, fc.oneof(fc.jsonValue(), fc.constantFrom(OCI_INDEX)))
      .map((changes) => json({ ...MANIFEST, ...changes }));

    await fc.assert(
      fc.property(fc.oneof(document, fc.uint8Array()), (bytes) => {
        try {
          readImageManifest(bytes, null);
        } catch (thrown) {
          expect(thrown).toBeInstanceOf(LoaderError);
          expect(String(thrown)).toMatch(/^[^\p{C}]{1,1500}$/u);
        }
      }),
    );
  });
});

function read(document: object, contentType: string | null = null) {
  return readImageManifest(json(document), contentType);
}

function refusal(bytes: Uint8Array, contentType: string | null): string {
  try {
    readImageManifest(bytes, contentType);
  } catch (thrown) {
    expect(thrown).toMatchObject({ code: "artifact-invalid" });
    return thrown instanceof Error ? thrown.message : "";
  }
  return "";
}

function json(document: object): Buffer {
  return Buffer.from(JSON.stringify(document));
}

function starting(text: string): RegExp {
  return new RegExp(`^${literal(text)}`, "u");
}

function ending(text: string): RegExp {
  return new RegExp(`${literal(text)}$`, "u");
}

function literal(text: string): string {
  return text.replace(/[$()*+.?[\\\]^{|}/]/gu, String.raw`\$&`);
}
