import { describe, expect, it } from "vitest";
import type { Descriptor } from "../../../../src/loader/oci/images/descriptor.js";
import { chooseLayers } from "../../../../src/loader/oci/images/layer.js";
import type { ImageManifest } from "../../../../src/loader/oci/images/image-manifest.js";

const WASM = "application/wasm";
const MANIFEST = "application/vnd.wasmfn.manifest.v1+json";
const GUESTFN = "application/vnd.guestfn.manifest.v1+json";
const TAR = "application/vnd.oci.image.layer.v1.tar";
const DOCKER_TAR = "application/vnd.docker.image.rootfs.diff.tar";
const OCTETS = "application/octet-stream";
const EMPTY = "application/vnd.oci.empty.v1+json";

describe("loader/oci/images/layer", () => {
  for (const { types, module, form, manifest } of [
    { types: [WASM], module: 0, form: "wasm", manifest: null },
    {
      types: ["application/vnd.wasm.content.layer.v1+wasm", MANIFEST],
      module: 0,
      form: "wasm",
      manifest: 1,
    },
    {
      types: [MANIFEST, "application/vnd.module.wasm.content.layer.v1+wasm"],
      module: 1,
      form: "wasm",
      manifest: 0,
    },
    { types: [WASM, GUESTFN], module: 0, form: "wasm", manifest: 1 },
    { types: [GUESTFN, OCTETS], module: 1, form: "wasm", manifest: 0 },
    { types: [TAR, GUESTFN], module: 0, form: "tar", manifest: 1 },
    // An artifact with both a guestfn module manifest and this runtime's module manifest.
    { types: [WASM, GUESTFN, MANIFEST], module: 0, form: "wasm", manifest: 2 },
    {
      types: ["text/plain", TAR, WASM],
      module: 2,
      form: "wasm",
      manifest: null,
    },
    { types: [OCTETS], module: 0, form: "wasm", manifest: null },
    { types: [MANIFEST, OCTETS], module: 1, form: "wasm", manifest: 0 },
    { types: [EMPTY, OCTETS], module: 1, form: "wasm", manifest: null },
    {
      types: ["application/x.star-targets"],
      module: 0,
      form: "wasm",
      manifest: null,
    },
    ...[
      TAR,
      `${TAR}+gzip`,
      `${TAR}+zstd`,
      DOCKER_TAR,
      `${DOCKER_TAR}.gzip`,
      `${DOCKER_TAR}.zstd`,
    ].map((type) => ({
      types: [type, MANIFEST],
      module: 0,
      form: "tar",
      manifest: 1,
    })),
  ]) {
    it(`selects layer ${module} as the ${form} layer among ${types.join(", ")}`, () => {
      const layers = types.map(descriptor);

      const chosen = chooseLayers(manifestOf(layers));

      expect(chosen).toEqual({
        modules: [layers[module]],
        form,
        manifestLayer: manifest === null ? null : layers[manifest],
      });
    });
  }

  it.each([
    { config: "application/vnd.oci.empty.v1+json" },
    { config: "application/vnd.wasm.config.v0+json" },
    { config: "application/vnd.wasm.config.v1+json" },
    { config: "application/vnd.docker.container.image.v1+json" },
  ])("ignores a config of type $config", ({ config }) => {
    const layers = [descriptor(WASM, 0)];

    const chosen = chooseLayers({
      ...manifestOf(layers),
      config: descriptor(config, 9),
    });

    expect(chosen.modules).toEqual(layers);
  });

  it("returns all tar layers of an image, topmost first", () => {
    const layers = [TAR, MANIFEST, `${TAR}+gzip`, EMPTY, DOCKER_TAR];

    const { modules, form } = chooseLayers(manifestOf(layers.map(descriptor)));

    expect(form).toBe("tar");
    expect(modules.map((layer) => layer.digest)).toEqual([4, 2, 0].map(digest));
  });

  it.each([
    {
      name: "two modules",
      types: [WASM, MANIFEST, "application/vnd.wasm.content.layer.v1+wasm"],
      want: `the artifact has 2 layers whose type is that of a module, expected one: ${digest(0)} and ${digest(2)}`,
    },
    {
      name: "two module manifests",
      types: [MANIFEST, WASM, MANIFEST],
      want: `the artifact has 2 layers of type ${MANIFEST}, expected one: ${digest(0)} and ${digest(2)}`,
    },
    {
      name: "two guestfn module manifests",
      types: [WASM, GUESTFN, GUESTFN],
      want: `the artifact has 2 layers of type ${GUESTFN}, expected one: ${digest(1)} and ${digest(2)}`,
    },
    {
      name: "two layers of unknown type",
      types: [OCTETS, "text/plain"],
      want: `no layer is a module: got "${OCTETS}", "text/plain", expected a layer of type application/wasm, application/vnd.wasm.content.layer.v1+wasm, application/vnd.module.wasm.content.layer.v1+wasm, or as the only layers ${TAR}, ${TAR}+gzip, ${TAR}+zstd, ${DOCKER_TAR}, ${DOCKER_TAR}.gzip, ${DOCKER_TAR}.zstd`,
    },
    {
      name: "an unknown layer next to tar layers",
      types: [TAR, OCTETS],
      want: `a module: got "${TAR}", "${OCTETS}", expected`,
    },
    {
      name: "no layers",
      types: [],
      want: "a module: got no layers, expected",
    },
    {
      name: "an artifact with only a module manifest",
      types: [MANIFEST],
      want: `a module: got "${MANIFEST}", expected`,
    },
    {
      name: "an artifact with only the OCI empty placeholder layer",
      types: [EMPTY],
      want: `a module: got "${EMPTY}", expected`,
    },
    {
      name: "many unknown types, escaping and truncating the list",
      types: ["a\nb", ...Array.from({ length: 8 }, () => "c")],
      want: String.raw`got "a\u000ab", "c", "c", "c", "c", "c", "c", "c", 1 more, expected`,
    },
    ...[
      "application/vnd.oci.image.layer.nondistributable.v1.tar",
      "application/vnd.oci.image.layer.nondistributable.v1.tar+gzip",
      "application/vnd.docker.image.rootfs.foreign.diff.tar.gzip",
      "application/vnd.oci.image.layer.v1.tar+gzip+encrypted",
      "application/vnd.oci.image.layer.v1.tar+bzip2",
      "application/vnd.cncf.helm.chart.content.v1.tar+gzip",
      "application/wasm+gzip",
      "application/wasm+zstd",
      "application/x-tar",
      "application/tar",
      "application/gzip",
      "application/zip",
      "Application/X-TAR",
    ].map((type) => ({
      name: `a single layer of type ${type}`,
      types: [type],
      want: `a module: got "${type}", expected`,
    })),
  ])("refuses $name", ({ types, want }) => {
    expect(() => chooseLayers(manifestOf(types.map(descriptor)))).toThrow(
      expect.objectContaining({
        code: "artifact-invalid",
        message: expect.stringContaining(want) as unknown,
      }),
    );
  });

  it("refuses a module manifest above 64 KiB", () => {
    const withManifest = (sizeBytes: number) =>
      manifestOf([
        descriptor(WASM, 0),
        { ...descriptor(MANIFEST, 1), sizeBytes },
      ]);

    expect(chooseLayers(withManifest(65_536)).manifestLayer).not.toBeNull();
    expect(() => chooseLayers(withManifest(65_537))).toThrow(
      "the module manifest's layer has 65537 bytes, at most 65536 are allowed",
    );
  });
});

function manifestOf(layers: readonly Descriptor[]): ImageManifest {
  return {
    mediaType: "application/vnd.oci.image.manifest.v1+json",
    artifactType: null,
    config: descriptor("application/vnd.wasm.config.v0+json", 9),
    layers,
    annotations: new Map(),
  };
}

function descriptor(mediaType: string, i: number): Descriptor {
  return {
    mediaType,
    digest: digest(i),
    sizeBytes: 10,
    annotations: new Map(),
  };
}

function digest(i: number): Descriptor["digest"] {
  return `sha256:${String(i).repeat(64)}`;
}
