import { digestOf } from "../../chunks.js";
import type { Digest, RequestScope } from "../../../common/ports.js";
import { readBounded } from "../../transport/bounded-body.js";
import type { HttpResponse } from "../../transport/transport.js";
import { MAX_IMAGE_MANIFEST_BYTES } from "../../limits.js";
import { refuse } from "../../error.js";
import { type Artifact, IMAGE_MANIFEST } from "../images/artifact.js";
import { expectStatus, type PushRepository } from "./push-repository.js";

/** All of them: some registries say that a tag does not exist when it leads to what is not accepted. */
const ANY_MANIFEST = [
  IMAGE_MANIFEST,
  "application/vnd.oci.image.index.v1+json",
  "application/vnd.docker.distribution.manifest.v2+json",
  "application/vnd.docker.distribution.manifest.list.v2+json",
  "*/*",
].join(", ");

/** What a registry has under a tag or digest. */
export interface FoundManifest {
  readonly bytes: Uint8Array;
  /** Of the bytes. */
  readonly digest: Digest;
}

/**
 * What a tag or digest leads to; `null` when there is nothing.
 * @throws LoaderError
 */
export async function findTag(
  reference: string,
  repository: PushRepository,
  scope: RequestScope,
): Promise<FoundManifest | null> {
  const response = await getManifest(reference, repository, scope);
  if (response.status !== 404) return readFound(response, repository);
  await response.discard();
  return null;
}

/** How long a registry may take to notice a blob that it has just taken. */
const BLOB_LAG_MS = 2_000;
/** Between looks at what was pushed: GHCR and Docker Hub show it seconds later. */
const SHOWN_LAGS_MS = [500, 1_000, 2_000, 4_000, 8_000];

/**
 * Puts the manifest of an artifact under a tag or its digest, then looks at what is there: the
 * registry's word proves nothing, its bytes do, and another push may have come between.
 * @param before what was there; `null` = nothing
 * @throws LoaderError digest-mismatch when it is something else
 */
export async function uploadManifest(
  reference: string,
  artifact: Pick<Artifact, "imageDigest" | "manifestBytes">,
  before: Digest | null,
  repository: PushRepository,
  scope: RequestScope,
): Promise<void> {
  let response = await putManifest(reference, artifact, repository, scope);
  // What a registry calls a blob that it does not know yet, each in its own words.
  if (response.status === 400 || response.status === 404) {
    await response.discard();
    await repository.retry.sleep(BLOB_LAG_MS, scope);
    response = await putManifest(reference, artifact, repository, scope);
  }
  await expectStatus(response, 201, repository);
  await response.discard();

  const pushed = artifact.imageDigest;
  const found = await findPushed(reference, before, repository, scope);
  if (found === pushed) return;
  if (found === null)
    throw refuse(
      "registry-refused",
      `${repository.who}: ${pushed} was pushed, but the registry does not show it`,
    );
  throw refuse(
    "digest-mismatch",
    `${repository.who}: ${found} is there after ${pushed} was pushed`,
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

/** The digest of what is there, with some patience for a registry that shows what was there before. */
async function findPushed(
  reference: string,
  before: Digest | null,
  repository: PushRepository,
  scope: RequestScope,
): Promise<Digest | null> {
  const find = async () =>
    (await findTag(reference, repository, scope))?.digest ?? null;
  let found = await find();
  for (const lagMs of SHOWN_LAGS_MS) {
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
): Promise<FoundManifest> {
  await expectStatus(response, 200, repository);
  const what = `${repository.who}: the manifest`;
  const bytes = await readBounded(response, MAX_IMAGE_MANIFEST_BYTES, what);
  return { bytes, digest: digestOf(bytes) };
}
