import type { Digest } from "../../../../src/common/ports.js";
import { sha256 } from "../../digest.js";

const OCI_MANIFEST = "application/vnd.oci.image.manifest.v1+json";

export interface Content {
  readonly bytes: Uint8Array;
  readonly digest: Digest;
  readonly mediaType: string;
}

export interface ModuleContent {
  readonly wasm: Uint8Array;
  /** The module manifest as JSON, stored as a separate layer. */
  readonly manifest?: string;
  /** Default: the media type that `module push` uses. */
  readonly manifestMediaType?: string;
  readonly tag?: string;
  /** Default: application/wasm, or an OCI tar layer if `tar` is set. */
  readonly layerMediaType?: string;
  /** The layer's bytes, if they differ from the module's. */
  readonly tar?: Uint8Array;
}

export interface PublishedModule {
  readonly manifestDigest: Digest;
  /** The digest of the layer that contains the module. */
  readonly layerDigest: Digest;
  readonly moduleDigest: Digest;
}

/** A registry's storage. All repositories share all blobs. */
export interface RegistryContent {
  addBlob(bytes: Uint8Array): Digest;
  /**
   * Stores a manifest. Bytes are stored unchanged, and an existing tag is moved.
   * @param mediaType default: the object's `mediaType`, or an OCI image manifest
   */
  addManifest(
    repository: string,
    manifest: Uint8Array | Readonly<Record<string, unknown>>,
    tag?: string,
    mediaType?: string,
  ): Digest;
  /** Stores a module, its optional module manifest, and the OCI manifest that lists them. */
  addModule(repository: string, module: ModuleContent): PublishedModule;
  blob(digest: string): Content | null;
  /** @param reference a tag or a digest */
  manifest(repository: string, reference: string): Content | null;
}

/** Creates an empty in-memory store. */
export function createRegistryContent(): RegistryContent {
  const blobs = new Map<string, Content>();
  const manifests = new Map<string, Content>();

  function describe(mediaType: string, bytes: Uint8Array) {
    return { mediaType, digest: content.addBlob(bytes), size: bytes.length };
  }

  const content: RegistryContent = {
    addBlob(bytes) {
      const digest = sha256(bytes);
      const mediaType = "application/octet-stream";
      blobs.set(digest, { bytes, digest, mediaType });
      return digest;
    },
    addManifest(repository, manifest, tag, mediaType) {
      const bytes =
        manifest instanceof Uint8Array
          ? manifest
          : Buffer.from(JSON.stringify(manifest));
      const digest = sha256(bytes);
      const stored = {
        bytes,
        digest,
        mediaType: mediaType ?? mediaTypeIn(manifest),
      };
      manifests.set(`${repository}@${digest}`, stored);
      if (tag !== undefined) manifests.set(`${repository}:${tag}`, stored);
      return digest;
    },
    addModule(
      repository,
      { wasm, manifest, manifestMediaType, tag, layerMediaType, tar },
    ) {
      const defaultType =
        tar === undefined
          ? "application/wasm"
          : "application/vnd.oci.image.layer.v1.tar";
      const layer = describe(layerMediaType ?? defaultType, tar ?? wasm);
      const layers = [layer];
      if (manifest !== undefined) {
        layers.push(
          describe(
            manifestMediaType ?? "application/vnd.wasmfn.manifest.v1+json",
            Buffer.from(manifest),
          ),
        );
      }
      const image = {
        schemaVersion: 2,
        mediaType: OCI_MANIFEST,
        config: describe(
          "application/vnd.wasm.config.v0+json",
          Buffer.from("{}"),
        ),
        layers,
      };
      return {
        manifestDigest: content.addManifest(repository, image, tag),
        layerDigest: layer.digest,
        moduleDigest: sha256(wasm),
      };
    },
    blob: (digest) => blobs.get(digest) ?? null,
    manifest(repository, reference) {
      const separator = reference.includes(":") ? "@" : ":";
      return manifests.get(`${repository}${separator}${reference}`) ?? null;
    },
  };
  return content;
}

function mediaTypeIn(
  manifest: Uint8Array | Readonly<Record<string, unknown>>,
): string {
  if (manifest instanceof Uint8Array) return OCI_MANIFEST;
  const { mediaType } = manifest;
  return typeof mediaType === "string" ? mediaType : OCI_MANIFEST;
}
