import { LRUCache } from "lru-cache";
import { escaped } from "../../common/errors.js";
import type {
  Digest,
  ModuleHandle,
  HttpUrl,
  ModuleManifestBytes,
  ModuleFile,
  ModuleSource,
  Parsed,
  RedirectPolicy,
  RequestScope,
} from "../../common/ports.js";
import { ANONYMOUS, type AccessProofs } from "../cache/access-checks.js";
import {
  type BlobOrigin,
  type Blobs,
  type Download,
  ifStillStored,
  manifestOrigin,
} from "../cache/blobs.js";
import {
  LoaderError,
  refuse,
  withModulePrefix,
  withDetail,
  withRedirect,
} from "../error.js";
import { streamBounded } from "../transport/bounded-body.js";
import { withRedirects } from "../transport/redirects.js";
import { statusErrorAfterRedirects } from "../transport/status.js";
import type { HttpResponse, Send } from "../transport/transport.js";
import { sniffStream } from "../transport/content-sniffing.js";
import { MAX_MODULE_MANIFEST_BYTES } from "../limits.js";
import type { ModuleManifestBlobs } from "../cache/module-manifest-blobs.js";
import { detachedScope } from "../../common/request-scope.js";
import { formatQuantity } from "../../util/formats/quantity.js";

/** A module source on a web server. */
export type HttpSource = Extract<ModuleSource, { type: "HTTP" }>;

/** A resolved HTTP module, with access to its module manifest. */
export interface ResolvedHttpModule {
  readonly module: ModuleHandle;
  /** Returns `null` if the step specifies no module manifest. The bytes must not be modified. */
  readModuleManifest(scope: RequestScope): Promise<ModuleManifestBytes | null>;
}

/** Resolves modules on web servers. */
export interface HttpModules {
  /**
   * Downloads the whole module unless this URL has served it before, even if the digest is already
   * cached. Policies allow URLs, and only a download proves what a URL serves.
   * @param redirectPolicy null if no policy restricts the redirects
   * @throws LoaderError without a module prefix
   */
  resolve(
    source: HttpSource,
    redirectPolicy: RedirectPolicy | null,
    description: string,
    scope: RequestScope,
  ): Promise<ResolvedHttpModule>;
}

export interface HttpModulesDeps {
  readonly send: Send;
  readonly proofs: AccessProofs;
  readonly blobs: Blobs;
  readonly manifests: ModuleManifestBlobs;
  readonly parseUrl: (text: string) => Parsed<HttpUrl>;
  readonly maxModuleBytes: number;
}

/** A URL and the expected digest of its content. */
interface Target {
  readonly url: HttpUrl;
  readonly digest: Digest;
}

/** A size limit for a response body. */
interface SizeLimit {
  readonly maxBytes: number;
  readonly what: string;
  /** The flag that sets the limit, if any. */
  readonly flag?: string;
}

/** A redirect target, or null if it is not a valid module URL. */
type Hop = HttpUrl | null;

const MAX_REDIRECT_CHAINS = 1_000;

const MANIFEST_LIMIT: SizeLimit = {
  maxBytes: MAX_MODULE_MANIFEST_BYTES,
  what: "its manifest",
};

export function createHttpModules(deps: HttpModulesDeps): HttpModules {
  const { send, proofs, blobs, manifests } = deps;
  const moduleLimit: SizeLimit = {
    maxBytes: deps.maxModuleBytes,
    what: "the file",
    flag: "--max-module-size",
  };
  /** The redirect chain of each verified download, keyed by digest and URL. */
  const hopsOf = new LRUCache<string, readonly Hop[]>({
    max: MAX_REDIRECT_CHAINS,
  });

  function originOf(
    target: Target,
    limit: SizeLimit,
    redirectPolicy: RedirectPolicy | null,
  ): BlobOrigin {
    return {
      type: "http",
      // Downloads under different redirect policies must not be shared.
      key: `${redirectPolicy?.key ?? ""} ${target.url.href}`,
      mustDownload: async () => !(await isProved(target, redirectPolicy)),
      fetch: (scope) => fetch(target, limit, redirectPolicy, scope),
    };
  }

  async function fetch(
    target: Target,
    limit: SizeLimit,
    redirectPolicy: RedirectPolicy | null,
    scope: RequestScope,
  ): Promise<Download> {
    const first = new URL(target.url.href);
    const hops: Hop[] = [];
    const get = withRedirects(send, async (url) => {
      const hop = deps.parseUrl(url.href);
      hops.push(hop.kind === "ok" ? hop.value : null);
      if (redirectPolicy === null) return url;
      if (hop.kind === "error")
        throw invalidRedirectError(first, url, hop.message);
      await redirectPolicy.admit(hop.value);
      // Request exactly the canonical URL that the policy allowed.
      return new URL(hop.value.href);
    });

    const response = await get(
      { method: "GET", url: first, headers: {}, body: null, isBulk: true },
      scope,
    );
    if (response.status !== 200)
      throw await statusErrorAfterRedirects(response, first, () => "");
    return {
      ...sniffStream(readLimited(response, limit)),
      redirectedTo: null,
      discard: () => response.discard(),
      async verified() {
        hopsOf.set(keyOf(target), hops);
        const location =
          hops.length === 0 ? target.url.href : redirectedLocation(target.url);
        const { digest } = target;
        await proofs.prove({ location, digest, identity: ANONYMOUS }, true);
      },
    };
  }

  /** Whether the URL served this digest before, through redirects that the policy allows. */
  async function isProved(
    target: Target,
    redirectPolicy: RedirectPolicy | null,
  ): Promise<boolean> {
    const { url, digest } = target;
    const access = { digest, identity: ANONYMOUS };
    const direct = await proofs.statusOf({ ...access, location: url.href });
    if (direct === "proved") return true;
    const location = redirectedLocation(url);
    if ((await proofs.statusOf({ ...access, location })) !== "proved")
      return false;
    if (redirectPolicy === null) return true;
    // Redirect chains are kept only in memory, so a restart requires a new download.
    const hops = hopsOf.get(keyOf(target));
    if (hops === undefined) return false;
    for (const hop of hops) {
      if (hop === null) return false;
      await redirectPolicy.admit(hop);
    }
    return true;
  }

  return {
    async resolve(source, redirectPolicy, description, scope) {
      const { digest, manifest } = source;
      const origin = originOf(source, moduleLimit, redirectPolicy);
      const downloaded = (await origin.mustDownload())
        ? await blobs.obtain(digest, origin, scope)
        : null;
      const provedOrigin: BlobOrigin = {
        ...origin,
        mustDownload: () => Promise.resolve(false),
      };
      return {
        module: {
          digest,
          description,
          locate: () =>
            withModulePrefix(description, async (): Promise<ModuleFile> => {
              const blob =
                ifStillStored(downloaded) ??
                (await blobs.obtain(
                  digest,
                  provedOrigin,
                  detachedScope(scope),
                ));
              return { ...blob, description };
            }),
        },
        async readModuleManifest(readScope) {
          if (manifest === null) return null;
          return await manifests.obtain(
            manifest.digest,
            "file",
            manifestOrigin(
              originOf(manifest, MANIFEST_LIMIT, redirectPolicy),
              manifest.url.location,
            ),
            readScope,
          );
        },
      };
    },
  };
}

/** Streams a response body, and throws if it exceeds the limit. */
async function* readLimited(
  response: HttpResponse,
  { flag, maxBytes, what }: SizeLimit,
): AsyncGenerator<Uint8Array, void, undefined> {
  try {
    yield* streamBounded(response, maxBytes, what);
  } catch (thrown) {
    const isTooLarge =
      thrown instanceof LoaderError && thrown.code === "answer-too-large";
    if (!isTooLarge) throw thrown;
    const reason =
      flag === undefined
        ? thrown.message
        : `${what} is too large, ${flag} allows ${formatQuantity(maxBytes)}`;
    throw refuse("module-too-large", reason, thrown);
  }
}

function invalidRedirectError(
  first: URL,
  target: URL,
  reason: string,
): LoaderError {
  const error = refuse(
    "redirect-refused",
    `${escaped(first.host)}: redirect to a URL that is not a valid module URL`,
  );
  return withDetail(withRedirect(error, escaped(target.host)), reason);
}

function keyOf({ url, digest }: Target): string {
  return `${digest} ${url.href}`;
}

/**
 * The location under which access is recorded for a redirected download. It cannot collide with a
 * URL, which never contains a space.
 */
function redirectedLocation({ href }: HttpUrl): string {
  return `${href} redirected`;
}
