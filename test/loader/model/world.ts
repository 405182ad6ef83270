/** Everything outside the pod, as plain data. Events change it, and the servers and the model read it. */

export const MINUTE_MS = 60_000;
export const HOUR_MS = 60 * MINUTE_MS;
export const DAY_MS = 24 * HOUR_MS;

/** The pod's flags. Both durations are the defaults. */
export const ACCESS_RECHECK_MS = 10 * MINUTE_MS;
export const MAX_TAG_STALENESS_MS = 60 * MINUTE_MS;
/** `--max-cache-size` has room for this many releases and one download. */
export const CACHED_RELEASES = 4;

/** A server that stores modules. */
export type Site = "registry" | "mirror" | "web server";
export type Server = Site | "token service";

export const DOWN = ["503", "429", "dropping", "hanging"] as const;
export const BEHIND_PROXY = ["proxy 404", "maintenance page"] as const;
export type Outage = (typeof DOWN | typeof BEHIND_PROXY)[number];
export type Health = "healthy" | "slow" | Outage;

export type SourceKind = "digest" | "expectedDigest" | "bare tag" | "HTTP";

export interface FunctionSetup {
  readonly source: SourceKind;
  /** Only `public` works without the token service. */
  readonly access: "public" | "anonymous token" | "private";
  readonly isSigned: boolean;
  readonly isTar: boolean;
}

export interface Setup {
  readonly functions: readonly FunctionSetup[];
  readonly hasMirror: boolean;
  /** The registries send an empty 404, and JSON of their own at `/v2/`, as the OCI specification allows. */
  readonly hasEmpty404: boolean;
}

export interface Release {
  readonly name: string;
  readonly repository: Repository;
  readonly sites: Set<Site>;
  /** The number of the key that signed it. */
  key: number;
}

/** One function's repository, which has one tag. */
export interface Repository extends FunctionSetup {
  readonly name: string;
  readonly releases: Release[];
  readonly tag: Map<Site, Release>;
  /** The release that the Composition names. */
  current: Release;
  isRevoked: boolean;
}

export interface Step {
  readonly source: SourceKind;
  /** A bare tag names only the release's repository. */
  readonly release: Release;
  /** The number of the step's password, or null if it has no credential. */
  readonly login: number | null;
}

export type Response = Release | "denied" | "not found" | "outage";

export class World {
  readonly setup: Setup;
  readonly repositories: readonly Repository[];
  readonly health: Record<Server, Health> = {
    registry: "healthy",
    "token service": "healthy",
    mirror: "healthy",
    "web server": "healthy",
  };
  /** The numbers of the only valid password and the only trusted key. */
  login = 1;
  key = 1;
  isVolumeFull = false;

  constructor(setup: Setup) {
    this.setup = setup;
    this.repositories = setup.functions.map((fn, index) => {
      const empty = { releases: [], tag: new Map(), isRevoked: false };
      const repository = { ...fn, ...empty, name: `fn${index}` } as Repository;
      repository.current = this.push(repository);
      return repository;
    });
  }

  /** Publishes a release everywhere but at the mirror, and moves the tag to it. */
  push(repository: Repository): Release {
    const name = `${repository.name}-v${repository.releases.length + 1}`;
    const sites = new Set<Site>(["registry", "web server"]);
    const release = { name, repository, sites, key: this.key };
    repository.releases.push(release);
    repository.tag.set("registry", release);
    return release;
  }

  /** The health of the servers that a step needs to pull from a site. */
  healthOf(site: Site, { release }: Step): Health[] {
    return site === "registry" && release.repository.access !== "public"
      ? [this.health.registry, this.health["token service"]]
      : [this.health[site]];
  }

  /** What a site would respond to a step now. */
  response(site: Site, step: Step): Response {
    const { access, isRevoked, tag } = step.release.repository;
    if (this.healthOf(site, step).some(isOutage)) return "outage";
    const lacksLogin = access === "private" && step.login !== this.login;
    if (site === "registry" && (isRevoked || lacksLogin)) return "denied";
    const release = usesTag(step) ? tag.get(site) : step.release;
    return release?.sites.has(site) ? release : "not found";
  }
}

export function isOutage(health: Health): health is Outage {
  return health !== "healthy" && health !== "slow";
}

export function usesTag({ source }: Step): boolean {
  return source === "expectedDigest" || source === "bare tag";
}

export function needsSignature({ release, source }: Step): boolean {
  return release.repository.isSigned && source !== "HTTP";
}
