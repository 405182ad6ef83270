/**
 * The registry format of precompiled code: an OCI artifact whose subject is the module, with one
 * zstd-compressed layer per build. Each layer's annotation contains its signed statement.
 */
import type { Digest } from "../../common/ports.js";
import { digestOf } from "../chunks.js";
import { IMAGE_MANIFEST } from "../oci/images/artifact.js";
import type { Descriptor } from "../oci/images/descriptor.js";

/** The OCI `artifactType` of precompiled code. */
export const CODE_ARTIFACT = "application/vnd.wasmfn.compiled.v1";
/** The layer annotation that contains the signed statement. */
export const STATEMENT = "io.wasmfn.compiled.statement";

/**
 * The annotation that lists an artifact's compatibility hashes, comma-separated. Used to filter
 * referrer lists.
 */
export const COMPATIBILITY = "io.wasmfn.compiled.compatibility";

const CODE_LAYER = "application/vnd.wasmfn.compiled.code.v1+zstd";
const EMPTY_CONFIG = Buffer.from("{}");

/** One build of precompiled code to push. */
export interface CodeLayer {
  /** The digest of the compressed file. */
  readonly digest: Digest;
  readonly sizeBytes: number;
  /** The DSSE envelope returned by `signStatement`. */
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

/** Builds the artifact deterministically: the same layers produce the same OCI manifest. */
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
      // Registries without artifactType support list the config's media type instead.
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
