import { gzipSync } from "node:zlib";
import type { Digest } from "../../src/common/ports.js";
import type { ScriptedRegistry } from "../support/harness/registry/scripted-registry.js";
import { tar } from "./oci/tar-writer.js";

/** An image layer. */
export interface OneLayer {
  readonly mediaType: string;
  readonly bytes: Uint8Array;
}

/** Packs a module as the only file of a tar+gzip layer. */
export function packed(wasm: Uint8Array): OneLayer {
  return {
    mediaType: "application/vnd.oci.image.layer.v1.tar+gzip",
    bytes: gzipSync(tar({ name: "fn.wasm", data: wasm })),
  };
}

/**
 * Adds an image with one layer to the repository `a/b`.
 * @returns its OCI manifest digest
 */
export function addImageOf(
  { mediaType, bytes }: OneLayer,
  registry: ScriptedRegistry,
): Digest {
  return registry.addManifest("a/b", {
    schemaVersion: 2,
    mediaType: "application/vnd.oci.image.manifest.v1+json",
    config: {
      mediaType: "application/vnd.oci.empty.v1+json",
      digest: registry.addBlob(Buffer.from("{}")),
      size: 2,
    },
    layers: [
      { mediaType, digest: registry.addBlob(bytes), size: bytes.length },
    ],
  });
}
