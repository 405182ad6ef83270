import { digestOf } from "../../chunks.js";
import type { Digest } from "../../../common/ports.js";

/** An OCI artifact that holds a module, ready to be pushed. */
export interface Artifact {
  /** The OCI image manifest. References pin its digest. */
  readonly manifestBytes: Uint8Array;
  readonly imageDigest: Digest;
  readonly config: { readonly bytes: Uint8Array; readonly digest: Digest };
  /** In manifest order, with the module first. */
  readonly layers: readonly ArtifactLayer[];
}

/** A raw layer: not archived or compressed. */
export type ArtifactLayer =
  /** A layer that is too large to keep in memory, so its bytes stay in a file. */
  | {
      readonly kind: "module";
      readonly digest: Digest;
      readonly sizeBytes: number;
    }
  | {
      readonly kind: "module-manifest";
      readonly digest: Digest;
      readonly bytes: Uint8Array;
    };

/** Metadata of a module to publish. */
export type PublishedModule = {
  readonly digest: Digest;
  readonly sizeBytes: number;
} & (
  | { readonly abi: 1 }
  | {
      readonly abi: 2;
      /** The component's top-level import and export names, in declaration order. */
      readonly component: {
        readonly imports: readonly string[];
        readonly exports: readonly string[];
      };
    }
);

/** The media type of the artifact's manifest. */
export const IMAGE_MANIFEST = "application/vnd.oci.image.manifest.v1+json";

const CONFIG = "application/vnd.wasm.config.v0+json";
const MODULE_LAYER = "application/wasm";
const MODULE_MANIFEST_LAYER = "application/vnd.wasmfn.manifest.v1+json";

/**
 * Builds a CNCF Wasm OCI artifact
 * (https://github.com/cncf/tag-runtime/blob/53af352163efbe540b66cd912236975e6906439f/wgs/wasm/deliverables/wasm-oci-artifact/index.md).
 * The config's media type identifies it, so it has no `artifactType`. The output is deterministic
 * and independent of annotation order.
 *
 * The module manifest becomes a second layer. The CNCF layout advises clients to reject extra
 * layers, so such an artifact is specific to this runtime.
 * @param options.manifestJson the module manifest; null if there is none
 * @param options.annotations the OCI manifest's annotations; no others are added
 */
export function buildArtifact(options: {
  readonly module: PublishedModule;
  readonly manifestJson: Uint8Array | null;
  readonly annotations: ReadonlyMap<string, string>;
  readonly created: Date;
}): Artifact {
  const { module, manifestJson } = options;
  const layers: readonly ArtifactLayer[] = [
    { kind: "module", digest: module.digest, sizeBytes: module.sizeBytes },
    ...(manifestJson === null ? [] : [moduleManifestLayer(manifestJson)]),
  ];
  const configBytes = jsonBytes({
    created: options.created.toISOString(),
    architecture: "wasm",
    // A core module is always wasip1, regardless of its imports: the CNCF layout defines no other
    // value for it.
    os: module.abi === 1 ? "wasip1" : "wasip2",
    layerDigests: layers.map(({ digest }) => digest),
    ...(module.abi === 1 ? {} : { component: componentConfig(module) }),
  });
  const config = { bytes: configBytes, digest: digestOf(configBytes) };
  const manifestBytes = jsonBytes({
    schemaVersion: 2,
    mediaType: IMAGE_MANIFEST,
    config: descriptor(CONFIG, config.digest, configBytes.length),
    layers: layers.map(layerDescriptor),
    ...sortedAnnotations(options.annotations),
  });
  return {
    manifestBytes,
    imageDigest: digestOf(manifestBytes),
    config,
    layers,
  };
}

function moduleManifestLayer(bytes: Uint8Array): ArtifactLayer {
  return { kind: "module-manifest", digest: digestOf(bytes), bytes };
}

/** Builds the config metadata that the CNCF layout requires for components. */
function componentConfig(module: PublishedModule & { readonly abi: 2 }) {
  const { exports, imports } = module.component;
  return { exports, imports };
}

function layerDescriptor(layer: ArtifactLayer) {
  switch (layer.kind) {
    case "module":
      return descriptor(MODULE_LAYER, layer.digest, layer.sizeBytes);
    case "module-manifest": {
      const { digest, bytes } = layer;
      return descriptor(MODULE_MANIFEST_LAYER, digest, bytes.length);
    }
  }
}

function descriptor(mediaType: string, digest: Digest, sizeBytes: number) {
  return { mediaType, digest, size: sizeBytes };
}

function sortedAnnotations(annotations: ReadonlyMap<string, string>) {
  if (annotations.size === 0) return {};
  // Sort by UTF-16 code unit. A locale-aware sort would make the digest depend on the machine.
  const names = [...annotations.keys()].sort();
  return {
    annotations: Object.fromEntries(
      names.map((name) => [name, annotations.get(name)]),
    ),
  };
}

function jsonBytes(value: object): Uint8Array {
  return Buffer.from(JSON.stringify(value), "utf8");
}
