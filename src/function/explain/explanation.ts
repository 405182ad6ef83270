import {
  type AdmittedInput,
  type ModuleManifest,
  type ProfileName,
  requirementsOf,
} from "../../admission/index.js";
import { describeSource } from "../../common/describe-source.js";
import { printable } from "../../common/errors.js";
import type { ResolvedModule } from "../../loader/index.js";
import type {
  CacheTier,
  Clock,
  Digest,
  ModuleSource,
  PolicyDecision,
  RequestOutcome,
  RunLimits,
  Witness,
} from "../../common/ports.js";
import type { Fatal } from "../fatal.js";
import type { CacheOutcome } from "../response-cache/response-cache.js";

/** The way of one request; null where it did not come that far. `docs/rolling-out.md` promises its fields. */
export interface Explanation extends Ending {
  /** As messages call it. */
  readonly source: string | null;
  /** Where the composite resource names the module; null = the Input does. */
  readonly from: string | null;
  /** What the policies said of the source. */
  readonly fence: readonly Ruling[];
  /** Of the module's bytes, and of the OCI manifest that names them. */
  readonly digest: Digest | null;
  readonly artifact: Digest | null;
  readonly cache: CacheTier | null;
  readonly manifest: Pick<ModuleManifest, "name" | "version"> | null;
  /** What the manifest requires, and what the layers said that were asked. */
  readonly asks: readonly {
    readonly what: string;
    readonly rulings: readonly Ruling[];
  }[];
  /** What the policies said of what the module wrote and asked Crossplane for. */
  readonly answer: readonly Ruling[];
  /** How many of `asks` and `answer` are not there, for they were too many. */
  readonly omitted: number;
  readonly limits: RunLimits | null;
  readonly profile: ProfileName | null;
  /** The parts of the request from which the profile removed something, sorted. */
  readonly hidden: readonly string[];
  /** Null = the response cache was not used. */
  readonly responseCache: CacheOutcome | null;
  /** The stages that it came to, in order. */
  readonly stagesMs: Readonly<Partial<Record<Stage, number>>>;
}

/** How a request ended. */
export interface Ending {
  readonly outcome: RequestOutcome;
  /** Null = the runtime did not end it. */
  readonly code: Fatal["code"] | null;
  /** The fatal result, the runtime's or the module's. */
  readonly reason: string | null;
}

/** A policy's decision, for people. */
export interface Ruling extends Omit<PolicyDecision, "question"> {
  readonly action: string;
  /** The parts of the question, such as `location=ghcr.io/acme/greeter`. */
  readonly about: string;
}

type Stage =
  "input" | "source" | "resolve" | "grant" | "load" | "run" | "answer";

/** Of each list: a module's author must not be able to fill the log. */
const MAX_LISTED = 32;
const MAX_ABOUT_CHARS = 300;

/** Collects what happens to one request. */
export class Trail implements Witness {
  readonly #clock: Clock;
  readonly #stagesMs: Partial<Record<Stage, number>> = {};
  readonly #decisions: (readonly [Stage, PolicyDecision])[] = [];
  readonly #hidden = new Set<string>();
  #stage: Stage = "input";
  #sinceMs: number;
  #input: AdmittedInput | null = null;
  #source: ModuleSource | null = null;
  #found: ResolvedModule | null = null;
  #manifest: ModuleManifest | null = null;
  #cache: CacheTier | null = null;
  #responseCache: CacheOutcome | null = null;

  constructor(clock: Clock) {
    this.#clock = clock;
    this.#sinceMs = clock.monotonicMs();
  }

  admitted(input: AdmittedInput): void {
    this.#input = input;
    this.begin("source");
  }

  chose(source: ModuleSource): void {
    this.#source = source;
  }

  decided(decision: PolicyDecision): void {
    this.#decisions.push([this.#stage, decision]);
  }

  found(module: ResolvedModule): void {
    this.#found = module;
  }

  read(manifest: ModuleManifest | null): void {
    this.#manifest = manifest;
    this.begin("grant");
  }

  loaded(from: CacheTier): void {
    this.#cache = from;
  }

  hid(path: string): void {
    this.#hidden.add(path);
  }

  usedResponseCache(outcome: CacheOutcome): void {
    this.#responseCache = outcome;
  }

  /** Ends the stage before. */
  begin(stage: Stage): void {
    const nowMs = this.#clock.monotonicMs();
    this.#stagesMs[this.#stage] = Number((nowMs - this.#sinceMs).toFixed(2));
    this.#stage = stage;
    this.#sinceMs = nowMs;
  }

  end({ outcome, code, reason }: Ending): Explanation {
    this.begin(this.#stage);
    const choice = this.#input?.module;
    const manifest = this.#manifest;
    const allAsks = this.#asks();
    const allOfAnswer = this.#decisionsIn("answer");
    // What was refused is why somebody asks.
    const asks = allAsks.filter(
      ({ rulings }, at) =>
        at < MAX_LISTED || rulings.some(({ allowed }) => !allowed),
    );
    const answer = allOfAnswer
      .filter(({ allowed }, at) => at < MAX_LISTED || !allowed)
      .map(rulingOf);
    return {
      ...{ outcome, code, reason },
      source: this.#source && describeSource(this.#source),
      from: choice?.kind === "from" ? choice.pathText : null,
      fence: this.#decisionsIn("source").map(rulingOf),
      digest: this.#found?.module.digest ?? null,
      artifact: this.#found?.imageDigest ?? null,
      cache: this.#cache,
      manifest: manifest && { name: manifest.name, version: manifest.version },
      ...{ asks, answer },
      omitted:
        allAsks.length - asks.length + allOfAnswer.length - answer.length,
      limits: this.#input?.limits ?? null,
      profile: this.#input?.profile ? "restricted" : null,
      hidden: [...this.#hidden].sort().slice(0, MAX_LISTED),
      responseCache: this.#responseCache,
      stagesMs: this.#stagesMs,
    };
  }

  #decisionsIn(wanted: Stage): PolicyDecision[] {
    return this.#decisions.flatMap(([stage, decision]) =>
      stage === wanted ? [decision] : [],
    );
  }

  #asks(): Explanation["asks"] {
    if (this.#manifest === null) return [];
    const decided = new Map(
      this.#decisionsIn("grant").map((one) => [
        JSON.stringify([one.layer, one.question]),
        one,
      ]),
    );
    return requirementsOf(this.#manifest.requires).map(
      ({ question, sentence }) => ({
        what: sentence,
        rulings: ["composition", "operator"]
          .flatMap(
            (layer) => decided.get(JSON.stringify([layer, question])) ?? [],
          )
          .map(rulingOf),
      }),
    );
  }
}

function rulingOf({ layer, question, allowed, rules }: PolicyDecision): Ruling {
  const { action, ...parts } = question;
  const about = Object.entries(parts)
    .filter(([, value]) => (value ?? "") !== "")
    .map(([name, value]) => `${name}=${String(value)}`)
    .join(" ");
  return {
    layer,
    action,
    about: printable(about, MAX_ABOUT_CHARS),
    allowed,
    rules,
  };
}
