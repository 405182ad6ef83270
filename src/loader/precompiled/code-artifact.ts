/**
 * How code lies beside a module in a registry: an OCI artifact that refers to it, with a layer for each
 * piece of code, packed with zstd. A layer's annotation has what is signed of it.
 */
import type { Digest } from "../../common/ports.js";
import { digestOf } from "../chunks.js";
import { IMAGE_MANIFEST } from "../oci/images/artifact.js";
import type { Descriptor } from "../oci/images/descriptor.js";

/** The type of the artifact. */
export const CODE_ARTIFACT = "application/vnd.wasmfn.compiled.v1";
/** The annotation of a layer that has its signed statement. */
export const STATEMENT = "io.wasmfn.compiled.statement";

/** The annotation of the artifact, for lists: what its code is compatible with, separated by commas. */
export const COMPATIBILITY = "io.wasmfn.compiled.compatibility";

const CODE_LAYER = "application/vnd.wasmfn.compiled.code.v1+zstd";
const EMPTY_CONFIG = Buffer.from("{}");

/** A piece of code that is to be published. */
export interface CodeLayer {
  /** Of the packed file. */
  readonly digest: Digest;
  readonly sizeBytes: number;
  /** As `signStatement` makes it. */
  readonly statement: string;
  readonly compatibilityHash: string;
}

/** An artifact that is ready to be pushed. */
export interface CodeArtifact {
  readonly manifestBytes: Uint8Array;
  readonly digest: Digest;
  readonly annotations: Readonly<Record<string, string>>;
  readonly config: { readonly bytes: Uint8Array; readonly digest: Digest };
}

/** Equal layers make equal bytes. */
export function buildCodeArtifact(
  subject: Pick<Descriptor, "digest" | "mediaType" | "sizeBytes">,
  layers: readonly CodeLayer[],
): CodeArtifact {
  const config = { bytes: EMPTY_CONFIG, digest: digestOf(EMPTY_CONFIG) };
  const hashes = layers.map(({ compatibilityHash }) => compatibilityHash);
  const annotations = { [COMPATIBILITY]: [...new Set(hashes)].join() };
  const manifestBytes = Buffer.from(
    JSON.stringify({
      schemaVersion: 2,
      mediaType: IMAGE_MANIFEST,
      artifactType: CODE_ARTIFACT,
      // Registries that know no artifactType list this instead.
      config: descriptor(CODE_ARTIFACT, config.digest, EMPTY_CONFIG.length),
      layers: layers.map(({ digest, sizeBytes, statement }) => ({
        ...descriptor(CODE_LAYER, digest, sizeBytes),
        annotations: { [STATEMENT]: statement },
      })),
      subject: descriptor(subject.mediaType, subject.digest, subject.sizeBytes),
      annotations,
    }),
  );
  return {
    manifestBytes,
    digest: digestOf(manifestBytes),
    annotations,
    config,
  };
}

function descriptor(mediaType: string, digest: Digest, size: number) {
  return { mediaType, digest, size };
}
