/**
 * The manual's promise: which release a call must run, or that it must be refused. It imports nothing
 * from src/. Headings in comments are those of docs/registries.md and docs/failure-handling.md,
 * unless they name another page.
 *
 * A restart or a new pod makes no difference (docs/restarts.md), except on a full volume or cache.
 */
import { type Fact, fact, type History } from "./history.js";
import {
  ACCESS_RECHECK_MS,
  CACHED_RELEASES,
  DAY_MS,
  HOUR_MS,
  MAX_TAG_STALENESS_MS,
  MINUTE_MS,
  needsSignature,
  type Release,
  type Response,
  type Site,
  type Step,
  usesTag,
  type World,
} from "./world.js";

export type Outcome = Release | "refused";

/** Marks a point at which the manual allows two behaviours. The test accepts both results. */
type Either = (reason: string) => boolean;

/** Sweeps count a file as in use for an hour, so the order of eviction is only this precise. */
const IN_USE_MS = HOUR_MS + 10 * MINUTE_MS;
/** A server's failure may affect the next call, but not after this time. */
const RECENT_FAILURE_MS = 20 * MINUTE_MS;

function promise(
  step: Step,
  world: World,
  history: History,
  nowMs: number,
  either: Either,
): Outcome {
  // "Mirrors": the mirror comes first, then the upstream registry, and then the cache.
  const sites: Site[] = [step.source === "HTTP" ? "web server" : "registry"];
  if (world.setup.hasMirror && step.source !== "HTTP") sites.unshift("mirror");
  const unavailable: Site[] = [];
  for (const site of sites) {
    const response = resolve(site);
    if (response === "outage") unavailable.push(site);
    else if (typeof response === "object") {
      const outcome = load(site, response);
      if (outcome !== "refused" || usesTag(step)) return outcome;
    }
  }
  // "Registry outages": only an outage allows cached data, and a refused tag stays refused.
  if (!unavailable.includes(sites.at(-1))) return "refused";
  const fallbacks = unavailable.filter((site) => !isRefusedTag(site));
  const release =
    step.source === "bare tag" ? lastKnownDigest(fallbacks) : step.release;
  const runs = (site: Site) =>
    hasAccess(site, release, 7 * DAY_MS) && load(site, release) !== "refused";
  if (!release || !fallbacks.some(runs)) return "refused";
  // A registry that is only slow may still refuse the download of a module that it has never sent.
  const refuses = (site: Site) =>
    !recall(fact.pull(site, step, release)) &&
    ["denied", "not found"].includes(responseByDigest(site, release));
  return fallbacks.some(refuses) && either("its refusal fails the step")
    ? "refused"
    : release;

  function resolve(site: Site): Response {
    // "OCI": a cached digest needs no network. "Tags": a tag is resolved on every request.
    if (!usesTag(step) && hasAccess(site, step.release, ACCESS_RECHECK_MS))
      return step.release;
    const failure = history.failures.get(fact.reference(site, step));
    if (failure && nowMs - failure.atMs < RECENT_FAILURE_MS) {
      const isLate =
        failure.isOutage && world.healthOf(site, step).includes("slow");
      if (isLate && either(`the probe of the ${site} ends after the call`))
        return "outage";
      const maySkip = site === "mirror" && !usesTag(step);
      if (maySkip && either("a fix at the mirror takes a minute"))
        return "not found";
    }
    const response = world.response(site, step);
    const hasMoved = typeof response === "object" && response !== step.release;
    return step.source === "expectedDigest" && hasMoved
      ? "not found"
      : response;
  }

  // A refusal by the upstream registry applies to both, until either resolves the tag again.
  function isRefusedTag(site: Site): boolean {
    const responseOf = (at: Site) =>
      history.responses.get(fact.reference(at, step));
    const [own, upstream] = [responseOf(site), responseOf(sites.at(-1))];
    if (!usesTag(step)) return false;
    if (own?.isRefusal) return true;
    if (!own || !upstream?.isRefusal) return false;
    return isLater(
      history.tagRefusedAtMs.get(fact.tag("registry", step)),
      own.atMs,
    );
  }

  function isLater(atMs: number, otherMs: number): boolean {
    return atMs === otherMs
      ? either("both registries responded to one call")
      : atMs > otherMs;
  }

  function lastKnownDigest(at: readonly Site[]): Release | undefined {
    const tagAt = (site: Site) => recall(fact.tag(site, step));
    const [last] = sites
      .map(tagAt)
      .sort((a, b) => (isLater(a.atMs, b.atMs) ? -1 : 1));
    return at
      .map(tagAt)
      .find(
        (tag) =>
          tag &&
          tag.release === last.release &&
          isYounger(tag, MAX_TAG_STALENESS_MS),
      )?.release;
  }

  // "Access to cached modules": only access with a credential expires.
  function hasAccess(site: Site, wanted: Release, maxAgeMs: number): boolean {
    const access = recall(fact.access(site, step, wanted));
    if (access === undefined) return false;
    return (
      site !== "registry" || step.login === null || isYounger(access, maxAgeMs)
    );
  }

  function responseByDigest(site: Site, wanted: Release): Response {
    return world.response(site, { ...step, source: "digest", release: wanted });
  }

  function load(site: Site, wanted: Release): Outcome {
    const canPull = sites
      .slice(sites.indexOf(site))
      .some((at) => responseByDigest(at, wanted) === wanted);
    // docs/signatures.md: signatures are cached. docs/operating.md: trust in a withdrawn key ends.
    if (needsSignature(step)) {
      if (wanted.key !== world.key) return "refused";
      if (!canPull && !recall(fact.signature(wanted, world.key)))
        return "refused";
    }
    // "Cache": eviction goes by last use, never by age, and spares what is in use.
    const ranAtMs = history.ranAtMs.get(wanted);
    // docs/tenants.md: after a restart, that protection begins with the module's next call.
    const isProtected =
      history.ranInThisProcess.has(wanted) && nowMs - ranAtMs < HOUR_MS;
    const isKept =
      ranAtMs !== undefined &&
      (isProtected || othersUsedSince(wanted, ranAtMs) < CACHED_RELEASES);
    if (recall(fact.pull(site, step, wanted)))
      if (isKept || either("the module may have been evicted")) return wanted;
    if (!canPull) return "refused";
    const fits = othersUsedSince(wanted, nowMs) <= CACHED_RELEASES;
    return fits || either("the modules in use may fill the cache")
      ? wanted
      : "refused";
  }

  function othersUsedSince(wanted: Release, usedAtMs: number): number {
    const newer = [...history.readAtMs].filter(
      ([other, atMs]) => other !== wanted && atMs > usedAtMs - IN_USE_MS,
    );
    return newer.length;
  }

  function recall(name: string): Fact | undefined {
    const known = history.facts.get(name);
    return known?.doubt && either(`${known.doubt} (${name})`)
      ? undefined
      : known;
  }

  /** A call can take a minute, so that is the precision of limits. */
  function isYounger({ atMs, earlyMs }: Fact, limitMs: number): boolean {
    const leftMs = atMs + limitMs - nowMs;
    if (leftMs > earlyMs + MINUTE_MS) return true;
    return (
      leftMs > -MINUTE_MS && either(`a limit of ${limitMs} ms is about to pass`)
    );
  }
}

/** Evaluates the promise with every combination of the behaviours that the manual allows. */
export function allowedOutcomes(
  step: Step,
  world: World,
  history: History,
  nowMs: number,
): Set<Outcome> {
  const outcomes = new Set<Outcome>();
  const combinations = [new Map<string, boolean>()];
  for (const chosen of combinations) {
    const either: Either = (reason) => {
      if (!chosen.has(reason)) {
        combinations.push(new Map(chosen).set(reason, true));
        chosen.set(reason, false);
      }
      return chosen.get(reason);
    };
    outcomes.add(promise(step, world, history, nowMs, either));
  }
  return outcomes;
}
