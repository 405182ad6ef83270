/** Serves the world over HTTP: a registry with its token service, a mirror and a web server. */
import type { ModuleSource } from "../../../src/common/ports.js";
import { sha256 } from "../../support/digest.js";
import {
  bearerGuard,
  type Login,
  registryError,
} from "../../support/harness/registry/registry-auth.js";
import type {
  Reaction,
  RegistryRequest,
} from "../../support/harness/registry/registry-exchange.js";
import { startScriptedRegistry } from "../../support/harness/registry/scripted-registry.js";
import { atUrl, pinned, tagged } from "../loading.js";
import { tar } from "../oci/tar-writer.js";
import { attachTo } from "../signatures/signed-module.js";
import {
  newKey,
  signedBundle,
  type SigningKey,
} from "../signatures/signing.js";
import type { Delivery } from "./history.js";
import { hold, sleep } from "./time.js";
import {
  isOutage,
  type Outage,
  type Release,
  type Repository,
  type Site,
  type Step,
  type World,
} from "./world.js";

/** A release's size in the cache, without its manifests. */
export const RELEASE_BYTES = 24 * 1024;
/** Longer than a call waits for a probe, and much shorter than any timeout. */
const SLOW_RESPONSE_MS = 300;
const TAG = "stable";
const JSON_TYPE = { "content-type": "application/json" };

const OUTAGES: Record<Outage, Reaction> = {
  "503": { status: 503 },
  "429": registryError(429, "TOOMANYREQUESTS"),
  dropping: "drop",
  hanging: "hang",
  "proxy 404": {
    status: 404,
    headers: { "content-type": "text/plain" },
    body: "404 page not found\n",
  },
  "maintenance page": {
    status: 200,
    headers: { "content-type": "text/html" },
    body: "<html><body>Back soon</body></html>",
  },
};

const keys: SigningKey[] = [];

export function keyOf(number: number): SigningKey {
  return (keys[number] ??= newKey());
}

export function loginOf(number: number): Login {
  return { username: "ci", password: `hunter2-${number}` };
}

export function contentOf({ name, repository: { isTar } }: Release) {
  // The cache holds both a tar layer and the module in it.
  const wasm = Buffer.alloc(isTar ? RELEASE_BYTES / 2 - 1024 : RELEASE_BYTES);
  wasm.write(`\0asm\x01\0\0\0${name}`);
  return {
    wasm,
    manifest: JSON.stringify({ name }),
    ...(isTar && { tar: tar({ name: "fn.wasm", data: wasm }) }),
  };
}

export type Servers = Awaited<ReturnType<typeof startServers>>;

export async function startServers(world: World) {
  const sites = {
    registry: await startScriptedRegistry(),
    mirror: await startScriptedRegistry(),
    "web server": await startScriptedRegistry(),
  };
  const deliveries: Delivery[] = [];
  /** What each URL's last segment identifies. */
  const parts = new Map<
    string,
    { release: Release; part: Delivery["part"] | null }
  >();
  const validLogin = loginOf(world.login);
  const guards = {
    public: () => "pass" as const,
    "anonymous token": bearerGuard(null, sites.registry.url, {}).guard,
    private: bearerGuard(validLogin, sites.registry.url, {}).guard,
  };
  const notFound = world.setup.hasEmpty404
    ? { status: 404 }
    : registryError(404, "MANIFEST_UNKNOWN");

  /** Stores a release at a site just before it is needed, and points `tag` at it. */
  function store(site: Site, release: Release, tag?: string) {
    const content = { ...contentOf(release), tag };
    const digests = sites[site].addModule(release.repository.name, content);
    sites[site].addBlob(content.wasm);
    parts.set(digests.manifestDigest, { release, part: "resolution" });
    parts.set(digests.layerDigest, { release, part: "module" });
    parts.set(digests.moduleDigest, { release, part: "module" });
    parts.set(sha256(content.manifest), { release, part: null });
    parts.set(digests.manifestDigest.replace(":", "-"), {
      release,
      part: "signature",
    });
    return digests;
  }

  function authorize(
    request: RegistryRequest,
    repository: Repository,
  ): Reaction {
    Object.assign(validLogin, loginOf(world.login));
    const reaction = guards[repository.access](request);
    const isRefused =
      reaction === "pass"
        ? repository.isRevoked
        : request.path === "/token" && reaction.status === 401;
    if (!isRefused) return reaction;
    deliveries.push({ site: "registry", part: "resolution" });
    return reaction === "pass" ? registryError(403, "DENIED") : reaction;
  }

  function serve(
    site: Site,
    { path }: RegistryRequest,
    repository: Repository,
  ): Reaction {
    if (path.includes("/referrers/") || path.endsWith(".sig")) return notFound;
    const reference = path.split("/").at(-1);
    const found =
      reference === TAG
        ? { release: repository.tag.get(site), part: "resolution" as const }
        : parts.get(reference);
    // A signature's manifest or bundle.
    if (found === undefined) return "pass";
    const { part, release } = found;
    if (part === "resolution") deliveries.push({ site, part });
    if (!release?.sites.has(site)) return notFound;
    const { manifestDigest } = store(
      site,
      release,
      reference === TAG ? TAG : undefined,
    );
    if (part === "signature") {
      const { text } = signedBundle(manifestDigest, keyOf(release.key));
      attachTo(sites[site], manifestDigest, text, repository.name);
    }
    if (part === "module" || part === "signature")
      deliveries.push({ site, part, release });
    return "pass";
  }

  async function respond(
    site: Site,
    request: RegistryRequest,
  ): Promise<Reaction> {
    const { path, query } = request;
    const health = world.health[path === "/token" ? "token service" : site];
    if (health === "hanging") hold(sites[site].url + path);
    if (isOutage(health)) return OUTAGES[health];
    if (health === "slow") {
      const release = hold(sites[site].url + path);
      await sleep(SLOW_RESPONSE_MS);
      release();
    }
    if (path === "/v2/")
      return world.setup.hasEmpty404
        ? { status: 200, headers: JSON_TYPE, body: '{"status":"ok"}' }
        : "pass";
    const repository = world.repositories.find(({ name }) =>
      (query.get("scope") ?? path).includes(name),
    );
    const reaction =
      site === "registry" ? authorize(request, repository) : "pass";
    return reaction === "pass" ? serve(site, request, repository) : reaction;
  }

  for (const [site, server] of Object.entries(sites))
    server.intercept((request) => respond(site as Site, request));

  return {
    registry: sites.registry.authority,
    mirror: sites.mirror.authority,
    /** Returns what the servers have sent since the last call of this method. */
    takeDeliveries: () => deliveries.splice(0),
    sourceOf({ login, release, source }: Step): ModuleSource {
      const { manifestDigest, moduleDigest } = store("registry", release);
      const { name } = release.repository;
      if (source === "HTTP") {
        const base = `${sites["web server"].url}/v2/${name}/blobs/`;
        const digest = sha256(contentOf(release).manifest);
        return atUrl(base + moduleDigest, moduleDigest, {
          href: base + digest,
          digest,
        });
      }
      const location = `${sites.registry.authority}/${name}`;
      const credentials = login === null ? null : "regcred";
      if (source === "digest")
        return { ...pinned(location, manifestDigest), credentials };
      const expectedDigest = source === "bare tag" ? null : manifestDigest;
      return tagged(`${location}:${TAG}`, { credentials, expectedDigest });
    },
    stop: () => Promise.all(Object.values(sites).map((site) => site.stop())),
  };
}
