import type { Digest, RequestScope } from "../../common/ports.js";
import { parseDigest } from "../reference/digest.js";
import { LoaderError, refuse } from "../error.js";
import { isJsonObject, type JsonValue, member } from "../../util/json.js";
import {
  type ImageManifest,
  readImageManifest,
} from "./images/image-manifest.js";
import { identified } from "./images/images.js";
import type { Puller, Registry } from "./registry.js";

/** Where something is looked for, and by whom. */
export interface Place {
  readonly registry: Registry;
  readonly puller: Puller;
  readonly scope: RequestScope;
}

/** What a list says of something that refers to a manifest. Only its digest is worth anything. */
export interface Referrer {
  readonly digest: Digest;
  readonly artifactType: string | null;
  readonly annotations: ReadonlyMap<string, string>;
}

const MAX_PAGES = 10;

/**
 * What refers to a manifest, page by page, as its registry lists it.
 * @throws LoaderError, also when there are more than 10 pages
 */
export async function* listReferrers(
  { puller, registry, scope }: Place,
  digest: Digest,
): AsyncGenerator<readonly Referrer[], void, undefined> {
  let next: string | null = null;
  for (let pages = 0; pages < MAX_PAGES; pages++) {
    const page = await registry.referrers(digest, next, puller, scope);
    yield referrersIn(page.bytes);
    // A page may have itself for the next.
    if (page.next === null || page.next === next) return;
    next = page.next;
  }
  throw refuse(
    "answer-too-large",
    `it has more referrers than ${MAX_PAGES} pages list`,
  );
}

/**
 * The same, as clients keep it under a tag for registries that have no such list.
 * @throws LoaderError
 */
export async function* listTagged(
  { puller, registry, scope }: Place,
  digest: Digest,
): AsyncGenerator<readonly Referrer[], void, undefined> {
  const tag = tagFor(digest);
  yield referrersIn((await registry.manifest(tag, puller, scope)).bytes);
}

/** The manifest of something that refers to another; null = it is not what the list says. */
export async function readReferrer(
  { puller, registry, scope }: Place,
  digest: Digest,
): Promise<ImageManifest | null> {
  const delivered = await registry.manifest(digest, puller, scope);
  const manifest = identified(delivered, puller.at);
  if (manifest.digest !== digest) return null;
  return readImageManifest(manifest.bytes, manifest.contentType);
}

/** Whether a failure says that something is not there: registries without the API have many ways to say so. */
export function isNothingThere(thrown: unknown): boolean {
  return (
    thrown instanceof LoaderError &&
    (thrown.code === "module-not-found" || thrown.code === "registry-refused")
  );
}

/** The tag that stands in for a list of what refers to a manifest. */
export function tagFor(digest: Digest): string {
  return digest.replace(":", "-");
}

/** A page that is no list has none. How it is written is no matter, since nothing that it says is believed. */
function referrersIn(page: Uint8Array): readonly Referrer[] {
  let index: JsonValue;
  try {
    index = JSON.parse(Buffer.from(page).toString()) as JsonValue;
  } catch {
    return [];
  }
  const list = isJsonObject(index) ? member(index, "manifests") : null;
  if (!Array.isArray(list)) return [];
  return (list as readonly JsonValue[]).flatMap((entry) => {
    if (!isJsonObject(entry)) return [];
    const text = member(entry, "digest");
    const digest = parseDigest(typeof text === "string" ? text : "");
    if (digest.kind === "error") return [];
    const artifactType = member(entry, "artifactType");
    const annotations = member(entry, "annotations");
    return [
      {
        digest: digest.value,
        artifactType: typeof artifactType === "string" ? artifactType : null,
        annotations: new Map(
          isJsonObject(annotations)
            ? Object.entries(annotations).filter(
                (one): one is [string, string] => typeof one[1] === "string",
              )
            : [],
        ),
      },
    ];
  });
}
