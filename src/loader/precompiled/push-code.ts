import type { KeyObject } from "node:crypto";

import type { Digest } from "../../common/ports.js";
import { refuse } from "../error.js";
import { findModuleFile } from "../sources/path/module-file.js";
import { IMAGE_MANIFEST } from "../oci/images/artifact.js";
import { OCI_INDEX } from "../oci/images/image-manifest.js";
import {
  expectStatus,
  type PushRepository,
} from "../oci/push/push-repository.js";
import type { PushProgress } from "../oci/push/upload.js";
import { uploadBlob } from "../oci/push/upload-blob.js";
import { findTag, uploadManifest } from "../oci/push/upload-manifest.js";
import { listReferrers, type Place, tagFor } from "../oci/referrers.js";
import {
  isJsonObject,
  type JsonObject,
  type JsonValue,
  member,
} from "../../util/json.js";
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

/** Code in a file that is to lie beside a module. */
export interface CodeFile extends Omit<CodeStatement, "module"> {
  /** Packed with zstd. */
  readonly packedPath: string;
}

/** What the code is beside. */
export interface CodeSubject {
  /** Of what the module's reference leads to. */
  readonly digest: Digest;
  readonly mediaType: string;
  readonly sizeBytes: number;
  /** Of the module's own bytes. */
  readonly module: Digest;
}

/** How often the list under a tag is written, when somebody else writes it as well. */
const MAX_TRIES = 5;

/** The wanted kinds of code that none of the keys has signed. */
export async function missingCode<
  T extends Pick<CodeStatement, "compatibilityHash">,
>(
  wanted: readonly T[],
  { digest, module }: CodeSubject,
  keys: readonly CodeKey[],
  place: Place,
): Promise<readonly T[]> {
  const hashes = wanted.map(({ compatibilityHash }) => compatibilityHash);
  const listed = await listCode(place, digest, keys, hashes);
  const there = new Set(
    listed
      .filter(({ signedBy, statement }) => {
        return signedBy !== null && statement.module === module;
      })
      .map(({ statement }) => statement.compatibilityHash),
  );
  return wanted.filter(
    ({ compatibilityHash }) => !there.has(compatibilityHash),
  );
}

/**
 * Publishes code beside a module, and makes sure that it is found.
 * @throws LoaderError
 */
export async function pushCode(
  files: readonly CodeFile[],
  subject: CodeSubject,
  signingKey: KeyObject,
  place: Place,
  repository: PushRepository,
  onProgress: (event: PushProgress) => void,
): Promise<Digest> {
  const { scope } = place;
  const layers: CodeLayer[] = [];
  for (const { packedPath, ...said } of files) {
    const { digest, sizeBytes } = await findModuleFile(
      ...[packedPath, Infinity, scope],
    );
    const body = { kind: "file", filePath: packedPath, sizeBytes } as const;
    const done = await uploadBlob(
      { digest, sizeBytes, body },
      repository,
      scope,
    );
    onProgress({ kind: `blob-${done}`, digest, sizeBytes });
    const statement = signStatement(
      { ...said, module: subject.module },
      signingKey,
    );
    const { compatibilityHash } = said;
    layers.push({ digest, sizeBytes, statement, compatibilityHash });
  }
  const artifact = buildCodeArtifact(subject, layers);
  const { annotations, config, digest, manifestBytes } = artifact;
  const { bytes } = config;
  await uploadBlob(
    {
      ...{ digest: config.digest, sizeBytes: bytes.length },
      body: { kind: "bytes", bytes },
    },
    repository,
    scope,
  );
  await uploadManifest(
    ...[digest, { manifestBytes, imageDigest: digest }, null],
    ...[repository, scope],
  );
  onProgress({
    ...{ kind: "manifest-pushed", digest, sizeBytes: manifestBytes.length },
  });
  if (!(await isListed(place, subject.digest, digest)))
    await listUnderTag(
      subject.digest,
      {
        ...{ mediaType: IMAGE_MANIFEST, digest },
        ...{ size: manifestBytes.length, artifactType: CODE_ARTIFACT },
        annotations,
      },
      repository,
      place,
    );
  return digest;
}

/** Whether the registry itself lists what refers to a manifest. */
async function isListed(
  place: Place,
  subject: Digest,
  digest: Digest,
): Promise<boolean> {
  try {
    for await (const page of listReferrers(place, subject))
      if (page.some((referrer) => referrer.digest === digest)) return true;
  } catch {
    // It has no such list, or a broken one.
  }
  return false;
}

/**
 * Adds an entry to the list under a tag, which cosign and others write to as well: what they put there
 * stays, and ours is added again when one of them has written over it.
 */
async function listUnderTag(
  subject: Digest,
  entry: JsonObject & { readonly digest: Digest },
  repository: PushRepository,
  { scope }: Place,
): Promise<void> {
  const tag = tagFor(subject);
  const entriesNow = async (): Promise<readonly JsonValue[]> => {
    const found = await findTag(tag, repository, scope);
    return found === null ? [] : entriesIn(found.bytes);
  };
  let wanted = [...(await entriesNow())];
  for (let tries = 0; tries < MAX_TRIES; tries++) {
    const there = await entriesNow();
    wanted = merged([...there, ...wanted, entry]);
    if (there.length === wanted.length) return;
    const manifests = {
      schemaVersion: 2,
      mediaType: OCI_INDEX,
      manifests: wanted,
    };
    const response = await repository.send(
      {
        ...{ method: "PUT", headers: { "content-type": OCI_INDEX } },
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
    `${repository.who}: other clients keep overwriting the tag ${tag}, which lists what belongs to the module: try again`,
  );
}

/** Each digest once. */
function merged(entries: readonly JsonValue[]): JsonValue[] {
  const byDigest = new Map<JsonValue, JsonValue>();
  for (const entry of entries) {
    const digest = isJsonObject(entry) ? member(entry, "digest") : entry;
    if (!byDigest.has(digest)) byDigest.set(digest, entry);
  }
  return [...byDigest.values()];
}

/** @throws LoaderError for what is no list: it is not ours to write over */
function entriesIn(bytes: Uint8Array): readonly JsonValue[] {
  let index: JsonValue = null;
  try {
    index = JSON.parse(Buffer.from(bytes).toString()) as JsonValue;
  } catch {
    // It is said below.
  }
  const list = isJsonObject(index) ? member(index, "manifests") : null;
  if (Array.isArray(list)) return list as readonly JsonValue[];
  throw refuse(
    "answer-invalid",
    "the tag that lists what belongs to the module leads to something else",
  );
}
