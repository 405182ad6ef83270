import { escaped } from "../../common/errors.js";
import type { Digest, OciReference, RequestScope } from "../../common/ports.js";
import { withoutContent } from "../cache/blobs.js";
import { readBounded, streamBounded } from "../transport/bounded-body.js";
import { refusalAfterRedirects } from "../transport/status.js";
import type { HttpResponse } from "../transport/transport.js";
import { whatIs } from "../transport/delivered-bytes.js";
import { MAX_IMAGE_MANIFEST_BYTES } from "../limits.js";
import { refuse, withDetail, withRedirect } from "../error.js";
import type { Authorizer } from "./auth/authorizer.js";
import type { Credential } from "./credentials/credential.js";
import {
  INDEX_MEDIA_TYPES,
  MANIFEST_MEDIA_TYPES,
} from "./images/image-manifest.js";

/** Who asks, and in which repository. */
export interface Puller {
  readonly at: Pick<
    OciReference,
    "registry" | "repository" | "location" | "tag" | "digest"
  >;
  readonly credential: Credential | null;
  /** Stands for the credential where it must not be told. */
  readonly identity: string;
}

/** A manifest as a registry delivered it, read by nobody yet. */
export interface DeliveredManifest {
  readonly bytes: Uint8Array;
  readonly contentType: string | null;
  /** Of the `docker-content-digest` header; null when there is none, which is common. */
  readonly claimedDigest: string | null;
  /** Whether the registry wanted the puller's credential before it gave it away. */
  readonly usedCredential: boolean;
  /** The server that delivered it in the registry's stead; null = the registry did. Escaped. */
  readonly sentOnTo: string | null;
}

/** What a HEAD was answered with. */
export interface CheckResult {
  readonly usedCredential: boolean;
  /** The digest that the registry itself says; null = it says none. */
  readonly claimedDigest: string | null;
}

/** A blob on its way. */
export interface DeliveredBlob {
  readonly chunks: AsyncIterable<Uint8Array>;
  /** As in {@link DeliveredManifest}. */
  readonly usedCredential: boolean;
  readonly sentOnTo: string | null;
  /** Throws away what was not read. Never rejects. */
  discard(): Promise<void>;
}

/** One page of what refers to a manifest. */
export interface ReferrersPage {
  /** An image index, read by nobody yet. */
  readonly bytes: Uint8Array;
  /** To ask for the next page with; null = this is the last. */
  readonly next: string | null;
}

/** What a puller asks of registries. Everything throws LoaderError, its reason alone. */
export interface Registry {
  /** One GET; at most 256 KiB. The bytes are held to no digest here. */
  manifest(
    reference: string,
    puller: Puller,
    scope: RequestScope,
  ): Promise<DeliveredManifest>;
  /**
   * One HEAD: what the registry says, whether a manifest or blob is there and the puller may have it.
   * One that would send us on to its storage has said so, too.
   * @param reference a digest; of a manifest also a tag
   */
  check(
    what: "manifests" | "blobs",
    reference: string,
    puller: Puller,
    scope: RequestScope,
  ): Promise<CheckResult>;
  /**
   * What refers to a manifest, page by page; at most 1 MiB each. A next page that is said to be at another
   * server or in another repository is as if there were none.
   * @param next as the page before has it; null = the first
   */
  referrers(
    digest: Digest,
    next: string | null,
    puller: Puller,
    scope: RequestScope,
  ): Promise<ReferrersPage>;
  /** The bytes of a blob as they come, at most `maxBytes`; held to no digest here. */
  blob(
    digest: Digest,
    maxBytes: number,
    puller: Puller,
    scope: RequestScope,
  ): Promise<DeliveredBlob>;
}

const MAX_REFERRERS_BYTES = 1024 * 1024;

const ACCEPT = [...MANIFEST_MEDIA_TYPES, ...INDEX_MEDIA_TYPES].join(", ");

/**
 * @param isPlainHttp whether a registry is spoken to in the clear
 */
export function createRegistry(
  authorizer: Authorizer,
  isPlainHttp: (registry: string) => boolean,
): Registry {
  async function ask(
    method: "GET" | "HEAD",
    path: string,
    { at, credential }: Puller,
    scope: RequestScope,
    isBulk = false,
  ): Promise<{
    response: HttpResponse;
    usedCredential: boolean;
    sentOnTo: string | null;
  }> {
    const url = registryUrl(at, path, isPlainHttp(at.registry));
    const answer = await authorizer.send(
      { method, url, headers: { accept: ACCEPT }, body: null, isBulk },
      { ...at, actions: "pull", credential },
      scope,
    );
    const { response, usedCredential, wordsOf } = answer;
    const sentOnTo =
      response.url.origin === url.origin ? null : escaped(response.url.host);
    if (isYes(response, method)) return { response, usedCredential, sentOnTo };
    // Elsewhere a 5xx is an outage. Here 501 means that the registry lacks the API.
    if (response.status === 501 && path.startsWith("referrers/")) {
      await response.discard();
      throw refuse("registry-refused", "the registry has no referrers API");
    }
    throw await refusalAfterRedirects(
      response,
      url,
      (start) => wordsOf(start) || pageWords(response, start),
    );
  }

  return {
    async manifest(reference, puller, scope) {
      const path = `manifests/${reference}`;
      const { response, usedCredential, sentOnTo } = await ask(
        "GET",
        path,
        puller,
        scope,
      );
      const what = `the manifest of ${puller.at.location}`;
      return {
        bytes: await readManifestBytes(response, what, sentOnTo),
        contentType: lastOf(response, "content-type"),
        claimedDigest: lastOf(response, "docker-content-digest"),
        usedCredential,
        sentOnTo,
      };
    },

    async check(what, reference, puller, scope) {
      const path = `${what}/${reference}`;
      const { response, usedCredential } = await ask(
        "HEAD",
        path,
        puller,
        scope,
      );
      await response.discard();
      return {
        usedCredential,
        claimedDigest:
          response.status === 200
            ? lastOf(response, "docker-content-digest")
            : null,
      };
    },

    async referrers(digest, next, puller, scope) {
      const path = `referrers/${digest}`;
      const { response } = await ask(
        "GET",
        next === null ? path : `${path}?${next}`,
        puller,
        scope,
      );
      const { at } = puller;
      const what = `the list of what refers to ${digest}`;
      return {
        bytes: await readBounded(response, MAX_REFERRERS_BYTES, what),
        next: nextQuery(
          response,
          registryUrl(at, path, isPlainHttp(at.registry)),
        ),
      };
    },

    async blob(digest, maxBytes, puller, scope) {
      const path = `blobs/${digest}`;
      const { response, usedCredential, sentOnTo } = await ask(
        "GET",
        path,
        puller,
        scope,
        true,
      );
      return {
        chunks: streamBounded(response, maxBytes, `the blob ${digest}`),
        usedCredential,
        sentOnTo,
        discard: () => response.discard(),
      };
    },
  };
}

/** The query of the page that a `Link` header calls the next, if it is the same list. */
function nextQuery(response: HttpResponse, list: URL): string | null {
  // Others may stand before it, such as the first page.
  const links = response.headers("link").join(", ");
  const target = /<(?<target>[^<>]*)>[^<]*;\s*rel="?next"?/iu.exec(links)
    ?.groups?.["target"];
  if (target === undefined || !URL.canParse(target, list.href)) return null;
  const url = new URL(target, list);
  const isSameList =
    url.origin === list.origin && url.pathname === list.pathname;
  return isSameList ? url.search.slice(1) : null;
}

/** Registries say in JSON that something is not there; in front of others is a proxy that says more. */
function pageWords({ status }: HttpResponse, start: Uint8Array): string {
  return status === 404 && whatIs(start)?.startsWith("a page") === true
    ? "a page of HTML or XML, so the server may not be a registry"
    : "";
}

/** Where a registry has something of a repository. */
function registryUrl(
  at: Pick<OciReference, "registry" | "repository">,
  path: string,
  isPlainHttp: boolean,
): URL {
  const scheme = isPlainHttp ? "http" : "https";
  return new URL(`${scheme}://${at.registry}/v2/${at.repository}/${path}`);
}

async function readManifestBytes(
  response: HttpResponse,
  what: string,
  sentOnTo: string | null,
): Promise<Uint8Array> {
  try {
    return await readBounded(response, MAX_IMAGE_MANIFEST_BYTES, what);
  } catch (thrown) {
    throw withoutContent(thrown, { sentOnTo });
  }
}

/** To a HEAD it is also a yes to be sent on to storage, which may refuse a HEAD its link was not made for. */
function isYes({ status }: HttpResponse, method: "GET" | "HEAD"): boolean {
  return status === 200 || (method === "HEAD" && status >= 300 && status < 400);
}

function lastOf(response: HttpResponse, name: string): string | null {
  const value = response.headers(name).at(-1);
  return value === undefined || value === "" ? null : value;
}

/** @throws LoaderError digest-mismatch when a registry says another digest than its bytes have */
export function checkClaim(
  { claimedDigest, sentOnTo }: DeliveredManifest,
  actual: Digest,
  at: Puller["at"],
): void {
  // Other algorithms are no contradiction; sha256 is what everything here goes by.
  if (!claimedDigest?.startsWith("sha256:") || claimedDigest === actual) return;
  const who =
    sentOnTo === null
      ? at.registry
      : `${at.registry} redirected to another server, which`;
  const error = refuse(
    "digest-mismatch",
    `${who} sent a manifest that does not match its Docker-Content-Digest header`,
  );
  throw sentOnTo === null
    ? withDetail(
        error,
        `the header has ${escaped(claimedDigest)}, the content is ${actual}`,
      )
    : withRedirect(error, sentOnTo);
}
