import type { Digest, RequestScope } from "../../../common/ports.js";
import type { Send } from "../../transport/transport.js";
import { LoaderError, refuse } from "../../error.js";
import type { Artifact, ArtifactLayer } from "../images/artifact.js";
import {
  type ImageManifest,
  readImageManifest,
} from "../images/image-manifest.js";
import type { PushRepository } from "./push-repository.js";
import { type PushedBlob, uploadBlob } from "./upload-blob.js";
import {
  findTag,
  type FoundManifest,
  uploadManifest,
} from "./upload-manifest.js";

/** Where an artifact is pushed to, as a parsed reference says it. */
export interface PushTarget {
  readonly registry: string;
  readonly repository: string;
  /** `null` = it can be found by its digest only. */
  readonly tag: string | null;
  /** Whether a tag that leads to something else may be moved. */
  readonly overwrite: boolean;
  /** What must be among the annotations of an artifact with the same layers for it to be the same. */
  readonly givenAnnotations: ReadonlyMap<string, string>;
}

/** What was there, or was done. */
export interface PushProgress {
  readonly kind:
    "blob-exists" | "blob-pushed" | "manifest-exists" | "manifest-pushed";
  readonly digest: Digest;
  readonly sizeBytes: number;
}

/** How to reach the registry. */
export interface PushParts {
  /**
   * Sends to the registry, authorised to pull from and push to the repository. May follow
   * redirects of a GET, and of nothing else.
   */
  readonly send: Send;
  /** Sends to any other origin at which a registry takes uploads; no credential, no redirects. */
  readonly sendElsewhere: Send;
  /** What the beginning of an answer's body says, if it repeats nothing that was sent. */
  readonly wordsOf: PushRepository["wordsOf"];
  /** How what fails is repeated; `send` repeats single requests itself. */
  readonly retry: PushRepository["retry"];
  /** Whether the registry is spoken to in the clear. */
  readonly plainHttp: boolean;
  readonly onProgress: (event: PushProgress) => void;
}

/**
 * Publishes an artifact: its blobs, then its manifest under the tag, or under its digest. A tag
 * that leads to the artifact already stays as it is, and only blobs that are missing are pushed. It
 * stays, too, and nothing is pushed, when it leads to one with the same layers: earlier versions wrote
 * the time of publication into each.
 * @param files.modulePath a file with the bytes of the artifact's module layer
 * @throws LoaderError registry-refused, also when the tag leads to another manifest and may not be
 * moved; digest-mismatch when it does so in the end; redirect-refused, answer-invalid,
 * answer-too-large, registry-auth-failed, registry-unreachable, and what `send` throws
 */
export async function pushArtifact(
  artifact: Artifact,
  files: { readonly modulePath: string },
  target: PushTarget,
  parts: PushParts,
  scope: RequestScope,
): Promise<{ readonly digest: Digest }> {
  const repository = pushRepository(target, parts);
  const digest = artifact.imageDigest;
  const before =
    target.tag === null ? null : await findTag(target.tag, repository, scope);
  const isTagged = before?.digest === digest;
  if (before !== null && !isTagged && !target.overwrite) {
    requireSameModule(before, artifact, target);
    const { bytes, digest: earlier } = before;
    const sizeBytes = bytes.length;
    parts.onProgress({ kind: "manifest-exists", digest: earlier, sizeBytes });
    return { digest: earlier };
  }

  for (const blob of blobsOf(artifact, files.modulePath)) {
    const done = await uploadBlob(blob, repository, scope);
    const { digest, sizeBytes } = blob;
    parts.onProgress({ kind: `blob-${done}`, digest, sizeBytes });
  }
  if (!isTagged) {
    const reference = target.tag ?? digest;
    const replaced = before?.digest ?? null;
    await uploadManifest(reference, artifact, replaced, repository, scope);
  }
  const kind = isTagged ? "manifest-exists" : "manifest-pushed";
  const sizeBytes = artifact.manifestBytes.length;
  parts.onProgress({ kind, digest, sizeBytes });
  return { digest };
}

export function pushRepository(
  { registry, repository }: Pick<PushTarget, "registry" | "repository">,
  { plainHttp, ...parts }: Omit<PushParts, "onProgress">,
): PushRepository {
  const who = `${registry}/${repository}`;
  const scheme = plainHttp ? "http" : "https";
  const baseUrl = new URL(`${scheme}://${registry}/v2/${repository}/`);
  return { who, baseUrl, ...parts };
}

/** @throws LoaderError registry-refused when a tag leads to another module, and has to stay */
function requireSameModule(
  { bytes, digest }: FoundManifest,
  { manifestBytes, imageDigest: manifestDigest }: Artifact,
  { givenAnnotations }: PushTarget,
): void {
  if (isSameModule(bytes, manifestBytes, givenAnnotations)) return;
  throw refuse(
    "registry-refused",
    `the tag leads to ${digest} already, and is not moved to ${manifestDigest}; --overwrite moves it`,
  );
}

/** Whether a manifest has the layers of ours, and the annotations that somebody wants it to have. */
function isSameModule(
  bytes: Uint8Array,
  ours: Uint8Array,
  annotations: ReadonlyMap<string, string>,
): boolean {
  let found: ImageManifest;
  try {
    found = readImageManifest(bytes, null);
  } catch (thrown) {
    if (thrown instanceof LoaderError) return false;
    throw thrown;
  }
  const layersOf = ({ layers }: ImageManifest): string =>
    layers.map(({ digest, mediaType }) => `${digest} ${mediaType}`).join();
  return (
    layersOf(found) === layersOf(readImageManifest(ours, null)) &&
    [...annotations].every(
      ([key, value]) => found.annotations.get(key) === value,
    )
  );
}

function blobsOf(
  { layers, config }: Artifact,
  modulePath: string,
): readonly PushedBlob[] {
  const layerBlobs = layers.map((layer) => layerBlob(layer, modulePath));
  return [...layerBlobs, bytesBlob(config)];
}

function layerBlob(layer: ArtifactLayer, modulePath: string): PushedBlob {
  switch (layer.kind) {
    case "module": {
      const { digest, sizeBytes } = layer;
      const body = { kind: "file", filePath: modulePath, sizeBytes } as const;
      return { digest, sizeBytes, body };
    }
    case "module-manifest":
      return bytesBlob(layer);
  }
}

function bytesBlob(content: {
  readonly digest: Digest;
  readonly bytes: Uint8Array;
}): PushedBlob {
  const { digest, bytes } = content;
  return { digest, sizeBytes: bytes.length, body: { kind: "bytes", bytes } };
}
