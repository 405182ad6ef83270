import { digestOf } from "../../chunks.js";
import type { Digest, RequestScope } from "../../../common/ports.js";
import { readBounded } from "../../transport/bounded-body.js";
import type { HttpResponse } from "../../transport/transport.js";
import { MAX_IMAGE_MANIFEST_BYTES } from "../../limits.js";
import { refuse } from "../../error.js";
import { type Artifact, IMAGE_MANIFEST } from "../images/artifact.js";
import { expectStatus, type PushRepository } from "./push-repository.js";

/**
 * Accept every type, because some registries report a tag as missing if its media type is not
 * accepted.
 */
const ANY_MANIFEST = [
  IMAGE_MANIFEST,
  "application/vnd.oci.image.index.v1+json",
  "application/vnd.docker.distribution.manifest.v2+json",
  "application/vnd.docker.distribution.manifest.list.v2+json",
  "*/*",
].join(", ");

/** The manifest stored under a tag or digest. */
export interface FoundManifest {
  readonly bytes: Uint8Array;
  /** Computed from `bytes`. */
  readonly digest: Digest;
}

/**
 * Fetches the manifest for a tag or digest. Returns null if it does not exist.
 * @throws LoaderError
 */
export async function findTag(
  reference: string,
  repository: PushRepository,
  scope: RequestScope,
  maxBytes: number = MAX_IMAGE_MANIFEST_BYTES,
): Promise<FoundManifest | null> {
  const response = await getManifest(reference, repository, scope);
  return readFound(response, repository, maxBytes);
}

/** A manifest that exists, but that the registry's policy does not let anyone pull yet. */
export const WITHHELD = "withheld";
export type Withheld = typeof WITHHELD;

/**
 * Like {@link findTag}, but accepts HTTP 412, with which Harbor withholds a manifest until it is
 * signed or scanned.
 * @throws LoaderError
 */
export async function probeManifest(
  reference: string,
  repository: PushRepository,
  scope: RequestScope,
  maxBytes: number = MAX_IMAGE_MANIFEST_BYTES,
): Promise<FoundManifest | Withheld | null> {
  const response = await getManifest(reference, repository, scope);
  if (response.status !== 412) return readFound(response, repository, maxBytes);
  await response.discard();
  return WITHHELD;
}

/** How long a registry may take to index a blob that was just uploaded. */
const BLOB_LAG_MS = 2_000;
/**
 * Delays between read-backs of a pushed manifest. GHCR and Docker Hub can take seconds to serve it.
 */
const READ_BACK_DELAYS_MS = [500, 1_000, 2_000, 4_000, 8_000];

/**
 * Uploads an artifact's manifest under a tag or its digest, then reads it back. The registry's 201
 * alone is not trusted, and a concurrent push may have replaced the manifest.
 * @param before the previous digest under `reference`; null if there was none, or it is unknown
 * @returns whether the registry withholds the manifest, so that it could not be read back
 * @throws LoaderError digest-mismatch if the manifest read back differs
 */
export async function uploadManifest(
  reference: string,
  artifact: Pick<Artifact, "imageDigest" | "manifestBytes">,
  before: Digest | null,
  repository: PushRepository,
  scope: RequestScope,
): Promise<{ readonly isWithheld: boolean }> {
  let response = await putManifest(reference, artifact, repository, scope);
  // Registries use either status for a blob that they have not indexed yet.
  if (response.status === 400 || response.status === 404) {
    await response.discard();
    await repository.retry.sleep(BLOB_LAG_MS, scope);
    response = await putManifest(reference, artifact, repository, scope);
  }
  await expectStatus(response, 201, repository);
  await response.discard();

  const pushed = artifact.imageDigest;
  const found = await findPushed(reference, before, repository, scope);
  if (found === pushed || found === WITHHELD)
    return { isWithheld: found === WITHHELD };
  if (found === null)
    throw refuse(
      "registry-refused",
      `${repository.name}: ${pushed} was pushed, but the registry does not serve it`,
    );
  throw refuse(
    "digest-mismatch",
    `${repository.name}: the registry serves ${found} after ${pushed} was pushed`,
  );
}

async function putManifest(
  reference: string,
  { manifestBytes }: Pick<Artifact, "manifestBytes">,
  repository: PushRepository,
  scope: RequestScope,
): Promise<HttpResponse> {
  const request = {
    method: "PUT",
    url: manifestUrl(reference, repository),
    headers: { "content-type": IMAGE_MANIFEST },
    body: { kind: "bytes", bytes: manifestBytes },
  } as const;
  return repository.send(request, scope);
}

/** Reads back the manifest's digest, polling while the registry still serves the previous one. */
async function findPushed(
  reference: string,
  before: Digest | null,
  repository: PushRepository,
  scope: RequestScope,
): Promise<Digest | Withheld | null> {
  const find = async (): Promise<Digest | Withheld | null> => {
    const manifest = await probeManifest(reference, repository, scope);
    return manifest === WITHHELD ? manifest : (manifest?.digest ?? null);
  };
  let found = await find();
  for (const lagMs of READ_BACK_DELAYS_MS) {
    if (found !== null && found !== before) break;
    await repository.retry.sleep(lagMs, scope);
    found = await find();
  }
  return found;
}

async function getManifest(
  reference: string,
  repository: PushRepository,
  scope: RequestScope,
): Promise<HttpResponse> {
  const url = manifestUrl(reference, repository);
  const headers = { accept: ANY_MANIFEST };
  return repository.send({ method: "GET", url, headers, body: null }, scope);
}

function manifestUrl(reference: string, { baseUrl }: PushRepository): URL {
  return new URL(`manifests/${reference}`, baseUrl);
}

async function readFound(
  response: HttpResponse,
  repository: PushRepository,
  maxBytes: number,
): Promise<FoundManifest | null> {
  if (response.status === 404) {
    await response.discard();
    return null;
  }
  await expectStatus(response, 200, repository);
  const subject = `${repository.name}: the manifest`;
  const bytes = await readBounded(response, maxBytes, subject);
  return { bytes, digest: digestOf(bytes) };
}
