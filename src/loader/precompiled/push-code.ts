import type { KeyObject } from "node:crypto";

import type { Digest } from "../../common/ports.js";
import { refuse } from "../error.js";
import { MAX_REFERRERS_BYTES } from "../limits.js";
import { findModuleFile } from "../sources/path/module-file.js";
import { IMAGE_MANIFEST } from "../oci/images/artifact.js";
import { OCI_INDEX } from "../oci/images/image-manifest.js";
import {
  expectStatus,
  type PushRepository,
} from "../oci/push/push-repository.js";
import type { PushProgress } from "../oci/push/upload.js";
import { uploadBlob } from "../oci/push/upload-blob.js";
import {
  probeManifest,
  uploadManifest,
  WITHHELD,
} from "../oci/push/upload-manifest.js";
import {
  listReferrers,
  type RepositoryContext,
  referrersTag,
} from "../oci/referrers.js";
import {
  isJsonObject,
  type JsonObject,
  type JsonValue,
  member,
} from "../../util/formats/json.js";
import {
  buildCodeArtifact,
  CODE_ARTIFACT,
  type CodeLayer,
} from "./code-artifact.js";
import { listCode } from "./find-code.js";
import {
  type CodeKey,
  type CodeStatement,
  signStatement,
} from "./statement.js";

/** A file of precompiled code to push as a referrer of a module. */
export interface CodeFile extends Omit<CodeStatement, "module"> {
  /** Path of the zstd-compressed file. */
  readonly packedPath: string;
}

/** The OCI subject that the precompiled code refers to. */
export interface CodeSubject {
  /** The digest that the module's reference resolves to. */
  readonly digest: Digest;
  readonly mediaType: string;
  readonly sizeBytes: number;
  /** The digest of the WebAssembly module itself. */
  readonly module: Digest;
}

/** Maximum attempts to update the referrers tag while other clients also write to it. */
const MAX_TRIES = 5;

/** Returns the entries of `wanted` for which no code is signed by one of `keys`. */
export async function missingCode<
  T extends Pick<CodeStatement, "compatibilityHash">,
>(
  wanted: readonly T[],
  { digest, module }: CodeSubject,
  keys: readonly CodeKey[],
  repo: RepositoryContext,
): Promise<readonly T[]> {
  const hashes = wanted.map(({ compatibilityHash }) => compatibilityHash);
  const listed = await listCode(repo, digest, keys, hashes);
  const existing = new Set(
    listed
      .filter(({ signedBy, statement }) => {
        return signedBy !== null && statement.module === module;
      })
      .map(({ statement }) => statement.compatibilityHash),
  );
  return wanted.filter(
    ({ compatibilityHash }) => !existing.has(compatibilityHash),
  );
}

/**
 * Pushes precompiled code as a referrer of a module. If the referrers API does not list the new
 * artifact, adds it to the index at the referrers tag.
 * @throws LoaderError
 */
export async function pushCode(
  files: readonly CodeFile[],
  subject: CodeSubject,
  signingKey: KeyObject,
  repo: RepositoryContext,
  repository: PushRepository,
  onProgress: (event: PushProgress) => void,
): Promise<Digest> {
  const { scope } = repo;
  const layers: CodeLayer[] = [];
  for (const { packedPath, ...fields } of files) {
    const { digest, sizeBytes } = await findModuleFile(
      packedPath,
      Infinity,
      scope,
    );
    const body = { kind: "file", filePath: packedPath, sizeBytes } as const;
    const done = await uploadBlob(
      { digest, sizeBytes, body },
      repository,
      scope,
    );
    onProgress({ kind: `blob-${done}`, digest, sizeBytes });
    const statement = signStatement(
      { ...fields, module: subject.module },
      signingKey,
    );
    const { compatibilityHash } = fields;
    layers.push({ digest, sizeBytes, statement, compatibilityHash });
  }
  const artifact = buildCodeArtifact(subject, layers);
  const { annotations, config, digest, manifestBytes } = artifact;
  const { bytes } = config;
  await uploadBlob(
    {
      digest: config.digest,
      sizeBytes: bytes.length,
      body: { kind: "bytes", bytes },
    },
    repository,
    scope,
  );
  const { isWithheld } = await uploadManifest(
    digest,
    { manifestBytes, imageDigest: digest },
    null,
    repository,
    scope,
  );
  const pushed = { digest, sizeBytes: manifestBytes.length };
  onProgress({ kind: "manifest-pushed", ...pushed });
  if (isWithheld) onProgress({ kind: "manifest-withheld", ...pushed });
  if (!(await isListed(repo, subject.digest, digest)))
    await addToReferrersTag(
      subject.digest,
      {
        mediaType: IMAGE_MANIFEST,
        digest,
        size: manifestBytes.length,
        artifactType: CODE_ARTIFACT,
        annotations,
      },
      repository,
      repo,
    );
  return digest;
}

/** Whether the registry's referrers API lists `digest` for `subject`. */
async function isListed(
  repo: RepositoryContext,
  subject: Digest,
  digest: Digest,
): Promise<boolean> {
  try {
    for await (const page of listReferrers(repo, subject))
      if (page.some((referrer) => referrer.digest === digest)) return true;
  } catch {
    // The registry has no working referrers API.
  }
  return false;
}

/**
 * Adds an entry to the index at the referrers tag. Cosign and other clients also write to that tag,
 * so this keeps their entries and retries if they overwrite the new one.
 */
async function addToReferrersTag(
  subject: Digest,
  entry: JsonObject & { readonly digest: Digest },
  repository: PushRepository,
  { scope }: RepositoryContext,
): Promise<void> {
  const tag = referrersTag(subject);
  let wanted: JsonValue[] = [];
  for (let tries = 0; tries < MAX_TRIES; tries++) {
    const found = await probeManifest(
      tag,
      repository,
      scope,
      MAX_REFERRERS_BYTES,
    );
    // Only the read-back may be withheld: an index that cannot be read must not be overwritten.
    if (found === WITHHELD && tries === 0)
      throw refuse(
        "registry-refused",
        `the registry withholds the referrers index ${repository.name}:${tag} (HTTP 412), probably until it is signed, so the precompiled code cannot be added to it: sign that tag, and try again`,
      );
    if (found === WITHHELD) return;
    const existing = found === null ? [] : entriesIn(found.bytes);
    wanted = uniqueByDigest([...existing, ...wanted, entry]);
    if (existing.length === wanted.length) return;
    const manifests = {
      schemaVersion: 2,
      mediaType: OCI_INDEX,
      manifests: wanted,
    };
    const response = await repository.send(
      {
        method: "PUT",
        headers: { "content-type": OCI_INDEX },
        url: new URL(`manifests/${tag}`, repository.baseUrl),
        body: { kind: "bytes", bytes: Buffer.from(JSON.stringify(manifests)) },
      },
      scope,
    );
    await expectStatus(response, 201, repository);
    await response.discard();
  }
  throw refuse(
    "registry-refused",
    `${repository.name}: other clients keep overwriting the referrers tag ${tag}: try again`,
  );
}

/** Deduplicates entries by digest. */
function uniqueByDigest(entries: readonly JsonValue[]): JsonValue[] {
  const byDigest = new Map<JsonValue, JsonValue>();
  for (const entry of entries) {
    const digest = isJsonObject(entry) ? member(entry, "digest") : entry;
    if (!byDigest.has(digest)) byDigest.set(digest, entry);
  }
  return [...byDigest.values()];
}

/** @throws LoaderError if the content is not an OCI index, which must not be overwritten */
function entriesIn(bytes: Uint8Array): readonly JsonValue[] {
  let index: JsonValue = null;
  try {
    index = JSON.parse(Buffer.from(bytes).toString()) as JsonValue;
  } catch {
    // Invalid JSON is reported below.
  }
  const list = isJsonObject(index) ? member(index, "manifests") : null;
  if (Array.isArray(list)) return list as readonly JsonValue[];
  throw refuse(
    "answer-invalid",
    "the module's referrers tag does not point to an OCI index",
  );
}
