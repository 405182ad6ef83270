/** The model's state: what the servers have sent to the pod and its predecessors, and when. */
import {
  ACCESS_RECHECK_MS,
  type Release,
  type Site,
  type Step,
  usesTag,
  type World,
} from "./world.js";

/** A response that a server sent. A resolution is its response to the step's reference, even a refusal. */
export type Delivery =
  | { readonly site: Site; readonly part: "resolution" }
  | {
      readonly site: Site;
      readonly part: "module" | "signature";
      readonly release: Release;
    };

export interface Fact {
  readonly release: Release;
  readonly atMs: number;
  /** How much earlier the pod may date it. */
  readonly earlyMs: number;
  /** Whether a call has established or used the fact while the volume was writable. */
  isSaved: boolean;
  /** Why the manual allows the pod to have forgotten it. */
  doubt?: string;
}

/** Step credentials go only to the upstream registry. */
function client(site: Site, { login, release }: Step): string {
  return `${site} ${release.repository.name} ${site === "registry" ? login : null}:`;
}

/** The names of facts. */
export const fact = {
  /** The site confirmed that the step may use the release. */
  access: (site: Site, step: Step, { name }: Release) =>
    `${client(site, step)} access ${name}`,
  /** The site gave the module to the step. */
  pull: (site: Site, step: Step, { name }: Release) =>
    `${client(site, step)} pull ${name}`,
  signature: ({ name }: Release, key: number) => `signature ${name} ${key}`,
  /** The digest that the site last resolved an unpinned tag to. */
  tag: (site: Site, { release }: Step) =>
    `${site} tag ${release.repository.name}`,
  reference: (site: Site, step: Step) =>
    `${client(site, step)} ${usesTag(step) ? "tag" : step.release.name}`,
};

export class History {
  readonly facts = new Map<string, Fact>();
  /** Each site's last response to each reference. */
  readonly responses = new Map<string, { isRefusal: boolean; atMs: number }>();
  /** When each site last refused each tag, for any credential. */
  readonly tagRefusedAtMs = new Map<string, number>();
  /** When this process last called a reference that a site could not serve. */
  readonly failures = new Map<string, { isOutage: boolean; atMs: number }>();
  /** When each release last ran, and when a call last may have read its files. */
  readonly ranAtMs = new Map<Release, number>();
  readonly readAtMs = new Map<Release, number>();
  readonly ranInThisProcess = new Set<Release>();
  readonly #world: World;

  constructor(world: World) {
    this.#world = world;
  }

  /** @param deliveries includes responses that arrived after the call had ended */
  recordCall(
    step: Step,
    ran: Release | null,
    deliveries: readonly Delivery[],
    atMs: number,
  ): void {
    for (const delivery of deliveries) {
      const { site } = delivery;
      if (delivery.part === "resolution") {
        this.#recordResolution(site, step, atMs);
        continue;
      }
      const { part, release } = delivery;
      if (part === "signature") {
        this.#learn(fact.signature(release, release.key), release, atMs);
        continue;
      }
      this.#learn(fact.pull(site, step, release), release, atMs);
      if (site === "web server") this.#recordResolution(site, step, atMs);
    }
    for (const site of ["registry", "mirror"] as const) {
      const response = this.#world.response(site, step);
      if (typeof response !== "string") continue;
      const isOutage = response === "outage";
      this.failures.set(fact.reference(site, step), { isOutage, atMs });
    }
    this.readAtMs.set(ran ?? step.release, atMs);
    if (ran === null) return;
    this.ranAtMs.set(ran, atMs);
    this.ranInThisProcess.add(ran);
    if (!this.#world.isVolumeFull) this.#markSaved(step, ran);
  }

  /** A new process starts with the same volume, or with a copy of it. */
  recordRestart(): void {
    this.failures.clear();
    this.ranInThisProcess.clear();
    for (const known of this.facts.values()) {
      if (known.isSaved) continue;
      known.doubt = "the volume was full";
      this.ranAtMs.delete(known.release);
    }
  }

  #learn(name: string, release: Release, atMs: number, earlyMs = 0): void {
    const isSaved = !this.#world.isVolumeFull;
    this.facts.set(name, { release, atMs, earlyMs, isSaved });
    this.readAtMs.set(release, atMs);
  }

  #recordResolution(site: Site, step: Step, atMs: number): void {
    const response = this.#world.response(site, step);
    this.failures.delete(fact.reference(site, step));
    if (typeof response === "string") {
      this.#recordRefusal(site, step, atMs);
      return;
    }
    if (step.source === "expectedDigest" && response !== step.release) return;
    this.responses.set(fact.reference(site, step), { isRefusal: false, atMs });
    // A tag lookup renews access only when a recheck is due.
    const earlyMs = usesTag(step) ? ACCESS_RECHECK_MS : 0;
    this.#learn(fact.access(site, step, response), response, atMs, earlyMs);
    if (step.source === "bare tag")
      this.#learn(fact.tag(site, step), response, atMs);
  }

  #recordRefusal(site: Site, step: Step, atMs: number): void {
    this.responses.set(fact.reference(site, step), { isRefusal: true, atMs });
    for (const [name, known] of this.facts)
      if (
        name.startsWith(`${client(site, step)} access`) &&
        step.login !== null &&
        site === "registry"
      )
        known.doubt = "the credential was refused for another reference";
    if (usesTag(step)) this.tagRefusedAtMs.set(fact.tag(site, step), atMs);
    else this.facts.delete(fact.access(site, step, step.release));
  }

  /** A transient failure has no lasting effect: a call on a writable volume saves what it needs. */
  #markSaved(step: Step, ran: Release): void {
    // The model does not know whether the mirror or its upstream served the call.
    if (this.#world.setup.hasMirror) return;
    const site = step.source === "HTTP" ? "web server" : "registry";
    const names = [fact.access(site, step, ran), fact.pull(site, step, ran)];
    if (site === "registry") names.push(fact.signature(ran, this.#world.key));
    for (const name of names)
      if (this.facts.has(name)) this.facts.get(name).isSaved = true;
  }
}
