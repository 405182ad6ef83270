import { escaped } from "../../common/errors.js";
import { parseUrl } from "../../util/formats/url.js";
import type { Digest, OciReference, RequestScope } from "../../common/ports.js";
import { hideRedirectedContent } from "../cache/blobs.js";
import { digestOf } from "../chunks.js";
import { rejectProxyResponse } from "../transport/outage.js";
import { readBounded, streamBounded } from "../transport/bounded-body.js";
import { statusErrorAfterRedirects } from "../transport/status.js";
import type { HttpResponse, Send } from "../transport/transport.js";
import { HTML_PAGE, sniffContent } from "../transport/content-sniffing.js";
import { MAX_IMAGE_MANIFEST_BYTES, MAX_REFERRERS_BYTES } from "../limits.js";
import { isRefusal, refuse, withDetail, withRedirect } from "../error.js";
import type { Authorizer } from "./auth/authorizer.js";
import type { Credential } from "./credentials/credential.js";
import {
  INDEX_MEDIA_TYPES,
  MANIFEST_MEDIA_TYPES,
} from "./images/image-manifest.js";

/** Set if a module can come from both a mirror and its upstream registry. */
export interface Mirroring {
  /** At the upstream registry: the repository's location at the mirror. */
  readonly mirror?: string;
  /** At the mirror: the repository's location at the upstream registry. */
  readonly upstream?: string;
  /** Whether the other registry is the fallback if this one does not respond. */
  readonly hasOtherRegistry?: boolean;
  /** At the mirror: whether a tag must not fall back to the cache. */
  readonly needsFreshTag?: boolean;
}

/** The repository to pull from and the credential to pull with. */
export interface Puller extends Mirroring {
  readonly at: Pick<
    OciReference,
    "registry" | "repository" | "location" | "tag" | "digest"
  >;
  readonly credential: Credential | null;
  /** A non-secret identifier of the credential, used in cache keys. */
  readonly identity: string;
  /** See `AccessRequest`. */
  readonly sequence?: number;
}

/** An unparsed, unverified OCI manifest as received from a registry. */
export interface DeliveredManifest {
  readonly bytes: Uint8Array;
  readonly contentType: string | null;
  /** The `Docker-Content-Digest` header; null if absent, which is common. */
  readonly claimedDigest: string | null;
  /** Whether the registry required the caller's credential. */
  readonly usedCredential: boolean;
  /**
   * The escaped host that sent the manifest after a cross-origin redirect; null if the registry
   * sent it.
   */
  readonly redirectedTo: string | null;
}

/** A streaming blob download. */
export interface DeliveredBlob {
  readonly chunks: AsyncIterable<Uint8Array>;
  /** See {@link DeliveredManifest}. */
  readonly usedCredential: boolean;
  readonly redirectedTo: string | null;
  /** Discards the unread part of the blob. Never rejects. */
  discard(): Promise<void>;
}

/** One page of a manifest's referrers list. */
export interface ReferrersPage {
  /** An unparsed image index. */
  readonly bytes: Uint8Array;
  /** The query string of the next page; null on the last page. */
  readonly next: string | null;
}

/**
 * A pull client for the OCI distribution API. Every method throws LoaderError, without the module's
 * name in the message.
 */
export interface Registry {
  /**
   * Fetches an OCI manifest with one GET. Does not verify its digest.
   * @param maxBytes default: 256 KiB
   */
  manifest(
    reference: string,
    puller: Puller,
    scope: RequestScope,
    maxBytes?: number,
  ): Promise<DeliveredManifest>;
  /**
   * Returns the `Docker-Content-Digest` of a manifest or blob, with one HEAD request. Null is not a
   * denial, so the caller must fall back to GET: some registries refuse every HEAD request.
   * @param reference a digest, or for a manifest also a tag
   */
  headDigest(
    kind: "manifests" | "blobs",
    reference: string,
    puller: Puller,
    scope: RequestScope,
  ): Promise<string | null>;
  /**
   * Fetches one page of a manifest's referrers, at most 1 MiB. Ignores a next-page link to another
   * server or repository.
   * @param next the previous page's `next`; null for the first page
   */
  referrers(
    digest: Digest,
    next: string | null,
    puller: Puller,
    scope: RequestScope,
  ): Promise<ReferrersPage>;
  /** Streams a blob of at most `maxBytes`. Does not verify its digest. */
  blob(
    digest: Digest,
    maxBytes: number,
    puller: Puller,
    scope: RequestScope,
  ): Promise<DeliveredBlob>;
}

const ACCEPT = [...MANIFEST_MEDIA_TYPES, ...INDEX_MEDIA_TYPES].join(", ");

/**
 * @param isPlainHttp whether a registry is accessed over plain HTTP
 * @param send sends requests without a credential
 */
export function createRegistry(
  authorizer: Authorizer,
  isPlainHttp: (registry: string) => boolean,
  send: Send,
): Registry {
  /** @throws LoaderError registry-unreachable if a proxy responded in place of the registry */
  function requireRegistry(
    response: HttpResponse,
    { at }: Puller,
    scope: RequestScope,
    isOwnBody: (body: Buffer) => boolean = () => false,
  ): Promise<HttpResponse> {
    const url = new URL("/v2/", registryUrl(at, "", isPlainHttp(at.registry)));
    const ping = () =>
      send({ method: "GET", url, headers: {}, body: null }, scope);
    const received =
      response.status === 404 ? "HTTP 404 Not Found" : "unexpected content";
    return rejectProxyResponse(
      response,
      { isOwnBody, ping },
      `${escaped(url.host)}: ${received}, and /v2/ does not respond as a registry: it is down behind a proxy, or the host is not a registry`,
    );
  }

  async function request(
    method: "GET" | "HEAD",
    path: string,
    puller: Puller,
    scope: RequestScope,
    isBulk = false,
  ): Promise<{
    response: HttpResponse;
    usedCredential: boolean;
    redirectedTo: string | null;
  }> {
    const { at, credential } = puller;
    const url = registryUrl(at, path, isPlainHttp(at.registry));
    const result = await authorizer.send(
      { method, url, headers: { accept: ACCEPT }, body: null, isBulk },
      { ...at, actions: "pull", credential },
      scope,
    );
    const { response, usedCredential } = result;
    const redirectedTo =
      response.url.origin === url.origin ? null : escaped(response.url.host);
    if (isExpected(response, method))
      return { response, usedCredential, redirectedTo };
    // A 5xx normally means an outage, but 501 here means that the registry lacks the referrers API.
    if (response.status === 501 && path.startsWith("referrers/")) {
      await response.discard();
      throw refuse("registry-refused", "the registry has no referrers API");
    }
    // Registries may lack HEAD and the referrers API, so a GET of a manifest or blob follows both.
    const isFinal = method === "GET" && !path.startsWith("referrers/");
    throw await statusErrorAfterRedirects(
      isFinal ? await requireRegistry(response, puller, scope) : response,
      url,
      (start) => result.errorTextOf(start) || htmlPageHint(response, start),
    );
  }

  return {
    async manifest(
      reference,
      puller,
      scope,
      maxBytes = MAX_IMAGE_MANIFEST_BYTES,
    ) {
      const path = `manifests/${reference}`;
      const { response, usedCredential, redirectedTo } = await request(
        "GET",
        path,
        puller,
        scope,
      );
      const subject = `the manifest of ${puller.at.location}`;
      const bytes = await readBounded(
        await requireRegistry(response, puller, scope, isManifest),
        maxBytes,
        subject,
      ).catch((thrown: unknown) => {
        throw hideRedirectedContent(thrown, { redirectedTo });
      });
      return {
        bytes,
        contentType: lastHeader(response, "content-type"),
        claimedDigest: lastHeader(response, "docker-content-digest"),
        usedCredential,
        redirectedTo,
      };
    },

    async headDigest(kind, reference, puller, scope) {
      try {
        const path = `${kind}/${reference}`;
        const { response } = await request("HEAD", path, puller, scope);
        await response.discard();
        return response.status === 200
          ? lastHeader(response, "docker-content-digest")
          : null;
      } catch (thrown) {
        if (isRefusal(thrown)) return null;
        throw thrown;
      }
    },

    async referrers(digest, next, puller, scope) {
      const path = `referrers/${digest}`;
      const { response } = await request(
        "GET",
        next === null ? path : `${path}?${next}`,
        puller,
        scope,
      );
      const { at } = puller;
      const subject = `the referrers list of ${digest}`;
      const list = await requireRegistry(response, puller, scope, isManifest);
      return {
        bytes: await readBounded(list, MAX_REFERRERS_BYTES, subject),
        next: nextQuery(
          response,
          registryUrl(at, path, isPlainHttp(at.registry)),
        ),
      };
    },

    async blob(digest, maxBytes, puller, scope) {
      const path = `blobs/${digest}`;
      const { response, usedCredential, redirectedTo } = await request(
        "GET",
        path,
        puller,
        scope,
        true,
      );
      const isBlob = (body: Buffer) => digestOf(body) === digest;
      async function* chunks(): AsyncGenerator<Uint8Array, void, undefined> {
        const blob = await requireRegistry(response, puller, scope, isBlob);
        yield* streamBounded(blob, maxBytes, `the blob ${digest}`);
      }
      return {
        chunks: chunks(),
        usedCredential,
        redirectedTo,
        discard: () => response.discard(),
      };
    },
  };
}

/** Returns the query string of the `Link: rel="next"` URL, if that URL belongs to the same list. */
function nextQuery(response: HttpResponse, list: URL): string | null {
  // Other links, such as `rel="first"`, may precede the next-page link.
  const links = response.headers("link").join(", ");
  const target = /<(?<target>[^<>]*)>[^<]*;\s*rel="?next"?/iu.exec(links)
    ?.groups?.["target"];
  const url = target === undefined ? null : parseUrl(target, list.href);
  if (url === null) return null;
  const isSameList =
    url.origin === list.origin && url.pathname === list.pathname;
  return isSameList ? url.search.slice(1) : null;
}

/**
 * Returns a hint if a 404 has an HTML body. A registry's 404 has a JSON body, so HTML suggests a
 * proxy or another kind of server.
 */
function htmlPageHint({ status }: HttpResponse, start: Uint8Array): string {
  return status === 404 && sniffContent(start) === HTML_PAGE
    ? `${HTML_PAGE}, so the server may not be a registry`
    : "";
}

function registryUrl(
  at: Pick<OciReference, "registry" | "repository">,
  path: string,
  isPlainHttp: boolean,
): URL {
  const scheme = isPlainHttp ? "http" : "https";
  return new URL(`${scheme}://${at.registry}/v2/${at.repository}/${path}`);
}

function isManifest(body: Buffer): boolean {
  return body.includes('"schemaVersion"');
}

/**
 * For HEAD, 501 means that the server lacks the method, not that it is down. A redirect is not an
 * error either. It is not followed, because storage may reject HEAD on a URL signed for GET.
 */
function isExpected({ status }: HttpResponse, method: "GET" | "HEAD"): boolean {
  const isRedirect = status >= 300 && status < 400;
  return (
    status === 200 || (method === "HEAD" && (isRedirect || status === 501))
  );
}

function lastHeader(response: HttpResponse, name: string): string | null {
  const value = response.headers(name).at(-1);
  return value === undefined || value === "" ? null : value;
}

/**
 * @throws LoaderError digest-mismatch if the `Docker-Content-Digest` header does not match the
 * content
 */
export function checkDigestHeader(
  { claimedDigest, redirectedTo }: DeliveredManifest,
  actual: Digest,
  at: Puller["at"],
): void {
  // Only sha256 digests are compared. A header with another algorithm is not a mismatch.
  if (!claimedDigest?.startsWith("sha256:") || claimedDigest === actual) return;
  const sender =
    redirectedTo === null
      ? at.registry
      : `${at.registry} redirected to another server, which`;
  const error = refuse(
    "digest-mismatch",
    `${sender} sent a manifest that does not match its Docker-Content-Digest header`,
  );
  throw redirectedTo === null
    ? withDetail(
        error,
        `the header has ${escaped(claimedDigest)}, the content is ${actual}`,
      )
    : withRedirect(error, redirectedTo);
}
