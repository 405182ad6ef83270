import { LRUCache } from "lru-cache";
import { escaped } from "../../common/errors.js";
import type {
  Digest,
  FoundModule,
  HttpUrl,
  ModuleManifestBytes,
  ModuleFile,
  ModuleSource,
  Parsed,
  RedirectFence,
  RequestScope,
} from "../../common/ports.js";
import { ANONYMOUS, type Proofs } from "../cache/access-checks.js";
import {
  type BlobOrigin,
  type Blobs,
  type Delivery,
  manifestOrigin,
} from "../cache/blobs.js";
import {
  LoaderError,
  type LoaderErrorCode,
  refuse,
  namingSource,
  withDetail,
  withRedirect,
} from "../error.js";
import { streamBounded } from "../transport/bounded-body.js";
import { following } from "../transport/redirects.js";
import { refusalAfterRedirects } from "../transport/status.js";
import type { HttpResponse, Send } from "../transport/transport.js";
import { watched } from "../transport/delivered-bytes.js";
import { MAX_MODULE_MANIFEST_BYTES } from "../limits.js";
import type { ModuleManifestBlobs } from "../cache/module-manifest-blobs.js";
import { detachedScope } from "../../common/request-scope.js";

/** What a step names on a web server. */
export type HttpSource = Extract<ModuleSource, { type: "HTTP" }>;

/** A module that was found, and how to have its manifest. */
export interface FoundOnServer {
  readonly module: FoundModule;
  /** `null` = the step names none. Nobody may write to its bytes. */
  readModuleManifest(scope: RequestScope): Promise<ModuleManifestBytes | null>;
}

/** Finds modules on web servers. */
export interface HttpModules {
  /**
   * A module that was not delivered from its URL before is fetched whole, even when bytes of that
   * digest are here: a fence permits a URL, and this is how it is known what is behind it.
   * @param fence null = the Input's author chose the URL, who is trusted with where it leads
   * @throws LoaderError, its reason alone
   */
  resolve(
    source: HttpSource,
    fence: RedirectFence | null,
    description: string,
    scope: RequestScope,
  ): Promise<FoundOnServer>;
}

/** What {@link createHttpModules} works with. */
export interface HttpModulesParts {
  readonly send: Send;
  readonly proofs: Proofs;
  readonly blobs: Blobs;
  readonly manifests: ModuleManifestBlobs;
  readonly parseUrl: (text: string) => Parsed<HttpUrl>;
  readonly maxModuleBytes: number;
}

/** A URL and the digest of what is to be behind it. */
interface Target {
  readonly url: HttpUrl;
  readonly digest: Digest;
}

/** What a body may have. */
interface Bound {
  readonly maxBytes: number;
  readonly what: string;
  /** Of a body that has more. */
  readonly code: LoaderErrorCode;
}

/** Where a redirect led; null = to what a module's own URL could not be. */
type Hop = HttpUrl | null;

const MAX_REMEMBERED = 1_000;

const MANIFEST_BOUND: Bound = {
  maxBytes: MAX_MODULE_MANIFEST_BYTES,
  what: "its manifest",
  code: "module-too-large",
};

export function createHttpModules(parts: HttpModulesParts): HttpModules {
  const { send, proofs, blobs, manifests } = parts;
  const moduleBound: Bound = {
    maxBytes: parts.maxModuleBytes,
    what: "the file, by --max-module-size,",
    code: "module-too-large",
  };
  /** Where a delivery was sent on to, by what was asked for. */
  const hopsOf = new LRUCache<string, readonly Hop[]>({
    max: MAX_REMEMBERED,
  });

  function originOf(
    target: Target,
    bound: Bound,
    fence: RedirectFence | null,
  ): BlobOrigin {
    return {
      type: "http",
      // A fetch under one fence is none under another.
      key: `${fence?.key ?? ""} ${target.url.href}`,
      mustDeliver: async () => !(await isProved(target, fence)),
      fetch: (scope) => fetch(target, bound, fence, scope),
    };
  }

  async function fetch(
    target: Target,
    bound: Bound,
    fence: RedirectFence | null,
    scope: RequestScope,
  ): Promise<Delivery> {
    const first = new URL(target.url.href);
    const hops: Hop[] = [];
    const get = following(send, async (url) => {
      const hop = parts.parseUrl(url.href);
      hops.push(hop.kind === "ok" ? hop.value : null);
      if (fence === null) return url;
      if (hop.kind === "error") throw noModuleUrl(first, url, hop.message);
      await fence.admit(hop.value);
      // What was judged is what is asked.
      return new URL(hop.value.href);
    });

    const response = await get(
      { method: "GET", url: first, headers: {}, body: null, isBulk: true },
      scope,
    );
    if (response.status !== 200)
      throw await refusalAfterRedirects(response, first, () => "");
    return {
      ...watched(bounded(response, bound)),
      sentOnTo: null,
      discard: () => response.discard(),
      async verified() {
        hopsOf.set(keyOf(target), hops);
        const place =
          hops.length === 0 ? target.url.href : redirectedPlace(target.url);
        const { digest } = target;
        await proofs.prove({ place, digest, identity: ANONYMOUS }, true);
      },
    };
  }

  /** Whether the URL delivered these bytes before, by a way that the fence permits. */
  async function isProved(
    target: Target,
    fence: RedirectFence | null,
  ): Promise<boolean> {
    const { url, digest } = target;
    const claim = { digest, identity: ANONYMOUS };
    const direct = await proofs.standing({ ...claim, place: url.href });
    if (direct === "proved") return true;
    const place = redirectedPlace(url);
    if ((await proofs.standing({ ...claim, place })) !== "proved") return false;
    if (fence === null) return true;
    // Which ones is known until the next start.
    const hops = hopsOf.get(keyOf(target));
    if (hops === undefined) return false;
    for (const hop of hops) {
      if (hop === null) return false;
      await fence.admit(hop);
    }
    return true;
  }

  return {
    async resolve(source, fence, description, scope) {
      const { digest, manifest } = source;
      const origin = originOf(source, moduleBound, fence);
      const delivered = (await origin.mustDeliver())
        ? await blobs.obtain(digest, origin, scope)
        : null;
      const here = { ...origin, mustDeliver: () => Promise.resolve(false) };
      return {
        module: {
          digest,
          description,
          locate: () =>
            namingSource(description, async (): Promise<ModuleFile> => {
              const blob =
                delivered ??
                (await blobs.obtain(digest, here, detachedScope(scope)));
              return { ...blob, description };
            }),
        },
        async readModuleManifest(asking) {
          if (manifest === null) return null;
          return await manifests.obtain(
            manifest.digest,
            "file",
            manifestOrigin(
              originOf(manifest, MANIFEST_BOUND, fence),
              manifest.url.location,
            ),
            asking,
          );
        },
      };
    },
  };
}

/** As much of a body as may be, and the refusal of one that has more. */
async function* bounded(
  response: HttpResponse,
  { code, maxBytes, what }: Bound,
): AsyncGenerator<Uint8Array, void, undefined> {
  try {
    yield* streamBounded(response, maxBytes, what);
  } catch (thrown) {
    const isTooLarge =
      thrown instanceof LoaderError && thrown.code === "answer-too-large";
    throw isTooLarge ? refuse(code, thrown.message, thrown) : thrown;
  }
}

function noModuleUrl(first: URL, target: URL, reason: string): LoaderError {
  const error = refuse(
    "redirect-refused",
    `${escaped(first.host)}: redirect to a URL that is not a valid module URL`,
  );
  return withDetail(withRedirect(error, escaped(target.host)), reason);
}

function keyOf({ url, digest }: Target): string {
  return `${digest} ${url.href}`;
}

/** Tells a delivery by another server from the URL's own. A URL has no blank in it. */
function redirectedPlace({ href }: HttpUrl): string {
  return `${href} redirected`;
}
