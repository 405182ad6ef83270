import type { Digest, RequestScope } from "../../common/ports.js";
import { parseDigest } from "../reference/digest.js";
import { LoaderError, refuse } from "../error.js";
import { MAX_REFERRERS_BYTES } from "../limits.js";
import {
  isJsonObject,
  type JsonValue,
  member,
} from "../../util/formats/json.js";
import {
  type ImageManifest,
  readImageManifest,
} from "./images/image-manifest.js";
import { withDigest } from "./images/images.js";
import type { Puller, Registry } from "./registry.js";

/** The repository to query, with the caller's credential, deadline and cancellation. */
export interface RepositoryContext {
  readonly registry: Registry;
  readonly puller: Puller;
  readonly scope: RequestScope;
}

/**
 * An entry of a referrers list. Only the digest can be verified; the other fields are untrusted
 * hints.
 */
export interface Referrer {
  readonly digest: Digest;
  readonly artifactType: string | null;
  readonly annotations: ReadonlyMap<string, string>;
}

/** Some registries put only a few dozen referrers on a page. */
const MAX_PAGES = 200;
/** Size limit for all pages of a list together. */
const MAX_LIST_BYTES = 4 * MAX_REFERRERS_BYTES;

/**
 * Lists a manifest's referrers page by page, using the registry's referrers API.
 * @throws LoaderError, including when the list exceeds its limits
 */
export async function* listReferrers(
  { puller, registry, scope }: RepositoryContext,
  digest: Digest,
): AsyncGenerator<readonly Referrer[], void, undefined> {
  let next: string | null = null;
  let listedBytes = 0;
  for (
    let pages = 0;
    pages < MAX_PAGES && listedBytes < MAX_LIST_BYTES;
    pages++
  ) {
    const page = await registry.referrers(digest, next, puller, scope);
    yield parseReferrers(page.bytes);
    // Guard against a page that links to itself.
    if (page.next === null || page.next === next) return;
    next = page.next;
    listedBytes += page.bytes.length;
  }
  throw refuse(
    "answer-too-large",
    `the referrers list has more than ${MAX_PAGES} pages or ${MAX_LIST_BYTES} bytes`,
  );
}

/**
 * Lists referrers using the tag schema, the fallback for registries without the referrers API.
 * @throws LoaderError
 */
export async function* listReferrersByTag(
  { puller, registry, scope }: RepositoryContext,
  digest: Digest,
): AsyncGenerator<readonly Referrer[], void, undefined> {
  const tag = referrersTag(digest);
  const index = await registry.manifest(
    tag,
    puller,
    scope,
    MAX_REFERRERS_BYTES,
  );
  yield parseReferrers(index.bytes);
}

/** Fetches a referrer's manifest. Returns null if its content does not match `digest`. */
export async function readReferrer(
  { puller, registry, scope }: RepositoryContext,
  digest: Digest,
): Promise<ImageManifest | null> {
  const delivered = await registry.manifest(digest, puller, scope);
  const manifest = withDigest(delivered, puller.at);
  if (manifest.digest !== digest) return null;
  return readImageManifest(manifest.bytes, manifest.contentType);
}

/**
 * Whether an error means "not found". Registries without the referrers API report that with various
 * statuses.
 */
export function isNotFound(thrown: unknown): boolean {
  return (
    thrown instanceof LoaderError &&
    (thrown.code === "module-not-found" || thrown.code === "registry-refused")
  );
}

/** The tag that holds a manifest's referrers list in the fallback tag schema. */
export function referrersTag(digest: Digest): string {
  return digest.replace(":", "-");
}

/**
 * Parses a referrers page; a malformed page has no entries. Lenient parsing is safe because the
 * list is untrusted.
 */
function parseReferrers(page: Uint8Array): readonly Referrer[] {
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
