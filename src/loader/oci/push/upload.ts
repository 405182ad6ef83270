import type { Digest, RequestScope } from "../../../common/ports.js";
import type { Send } from "../../transport/transport.js";
import { LoaderError, refuse } from "../../error.js";
import {
  type Artifact,
  type ArtifactLayer,
  IMAGE_MANIFEST,
} from "../images/artifact.js";
import {
  type ImageManifest,
  readImageManifest,
} from "../images/image-manifest.js";
import type { PushRepository } from "./push-repository.js";
import { type PushedBlob, uploadBlob } from "./upload-blob.js";
import {
  type FoundManifest,
  probeManifest,
  uploadManifest,
  WITHHELD,
} from "./upload-manifest.js";

/** The destination of a push, from a parsed reference. */
export interface PushTarget {
  readonly registry: string;
  readonly repository: string;
  /** Null pushes by digest only. */
  readonly tag: string | null;
  /** Whether an existing tag may be moved to a different manifest. */
  readonly overwrite: boolean;
  /**
   * An existing artifact with the same layers counts as identical only if it has these annotations.
   */
  readonly givenAnnotations: ReadonlyMap<string, string>;
}

/** Reports that a blob or manifest already existed or was pushed, or that the registry withholds it. */
export interface PushProgress {
  readonly kind:
    | "blob-exists"
    | "blob-pushed"
    | "manifest-exists"
    | "manifest-pushed"
    | "manifest-withheld";
  readonly digest: Digest;
  readonly sizeBytes: number;
}

/** The OCI descriptor of the manifest that a push leaves in the registry. */
export interface PushedManifest {
  readonly digest: Digest;
  readonly mediaType: string;
  readonly sizeBytes: number;
}

export interface PushDependencies {
  /**
   * Sends requests to the registry, authorized for pull and push. May follow redirects only for
   * GET.
   */
  readonly send: Send;
  /** Sends uploads to other origins, without credentials or redirects. */
  readonly sendElsewhere: Send;
  /** Extracts the registry's error text from the start of a body, unless it echoes a secret. */
  readonly errorTextOf: PushRepository["errorTextOf"];
  /** Retry options for whole uploads. `send` retries single requests itself. */
  readonly retry: PushRepository["retry"];
  /** Whether the registry is accessed over plain HTTP. */
  readonly plainHttp: boolean;
  readonly onProgress: (event: PushProgress) => void;
}

/**
 * Pushes an artifact: first its blobs, then its manifest under the tag or digest. If the tag
 * already points to the artifact, only missing blobs are pushed. If it points to an artifact with
 * the same layers, nothing is pushed, so a push can be repeated with another
 * `SOURCE_DATE_EPOCH`.
 * @param files.modulePath the file that contains the module layer
 * @throws LoaderError registry-refused, including when the tag points to another manifest and
 * `overwrite` is off; digest-mismatch if it points to another manifest after the push;
 * redirect-refused, answer-invalid, answer-too-large, registry-auth-failed, registry-unreachable;
 * and any error from `send`
 */
export async function pushArtifact(
  artifact: Artifact,
  files: { readonly modulePath: string },
  target: PushTarget,
  parts: PushDependencies,
  scope: RequestScope,
): Promise<PushedManifest> {
  const repository = pushRepository(target, parts);
  const { overwrite, tag } = target;
  const digest = artifact.imageDigest;
  const found =
    tag === null ? null : await probeManifest(tag, repository, scope);
  let isWithheld = found === WITHHELD;
  const before = found === WITHHELD ? null : found;
  let isTagged = before?.digest === digest;
  if (isWithheld && !overwrite) {
    await requireWithheld(digest, repository, scope);
    isTagged = true;
  }
  if (before !== null && !isTagged && !overwrite) {
    requireSameModule(before, artifact, target);
    const earlier = { digest: before.digest, sizeBytes: before.bytes.length };
    parts.onProgress({ kind: "manifest-exists", ...earlier });
    return { ...earlier, mediaType: IMAGE_MANIFEST };
  }

  for (const blob of blobsOf(artifact, files.modulePath)) {
    const done = await uploadBlob(blob, repository, scope);
    const { digest, sizeBytes } = blob;
    parts.onProgress({ kind: `blob-${done}`, digest, sizeBytes });
  }
  if (!isTagged)
    ({ isWithheld } = await uploadManifest(
      tag ?? digest,
      artifact,
      before?.digest ?? null,
      repository,
      scope,
    ));
  const kind = isTagged ? "manifest-exists" : "manifest-pushed";
  const sizeBytes = artifact.manifestBytes.length;
  // A withheld tag that was not written may point to another artifact.
  if (!isTagged || !isWithheld) parts.onProgress({ kind, digest, sizeBytes });
  if (isWithheld)
    parts.onProgress({ kind: "manifest-withheld", digest, sizeBytes });
  return { digest, mediaType: IMAGE_MANIFEST, sizeBytes };
}

export function pushRepository(
  { registry, repository }: Pick<PushTarget, "registry" | "repository">,
  parts: Omit<PushDependencies, "onProgress">,
): PushRepository {
  const { plainHttp, retry, send, sendElsewhere } = parts;
  const scheme = plainHttp ? "http" : "https";
  const baseUrl = new URL(`${scheme}://${registry}/v2/${repository}/`);
  return {
    name: `${registry}/${repository}`,
    baseUrl,
    send,
    sendElsewhere,
    retry,
    errorTextOf: parts.errorTextOf,
  };
}

/**
 * The digest of a withheld tag is unknown. The tag can point to this artifact only if the registry
 * withholds that too, as after an earlier push that has not been signed yet.
 * @throws LoaderError registry-refused if the tag points to another artifact
 */
async function requireWithheld(
  digest: Digest,
  repository: PushRepository,
  scope: RequestScope,
): Promise<void> {
  if ((await probeManifest(digest, repository, scope)) === WITHHELD) return;
  throw refuse(
    "registry-refused",
    `the tag already points to another artifact, which the registry withholds (HTTP 412), and is not moved to ${digest}; --overwrite moves it`,
  );
}

/** @throws LoaderError registry-refused if the existing tag points to a different module */
function requireSameModule(
  { bytes, digest }: FoundManifest,
  { manifestBytes, imageDigest: manifestDigest }: Artifact,
  { givenAnnotations }: PushTarget,
): void {
  if (isSameModule(bytes, manifestBytes, givenAnnotations)) return;
  throw refuse(
    "registry-refused",
    `the tag already points to ${digest}, and is not moved to ${manifestDigest}; --overwrite moves it`,
  );
}

/** Whether an existing manifest has the same layers as `ours` and all the required annotations. */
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
