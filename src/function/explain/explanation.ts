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
  RequestObserver,
} from "../../common/ports.js";
import type { Fatal } from "../response/fatal.js";
import type { CacheOutcome } from "../response-cache/response-cache.js";

/**
 * The trace of one request. A field is null if the request ended before its stage.
 * `docs/troubleshooting.md` documents the fields as stable.
 */
export interface Explanation extends RequestResult {
  /** The module source, formatted as in error messages. */
  readonly source: string | null;
  /** The XR field path that names the module; null = the Input names it. */
  readonly from: string | null;
  /** The policy decisions about the module source. */
  readonly fence: readonly ExplainedDecision[];
  /** The digests of the module's bytes and of its OCI manifest. */
  readonly digest: Digest | null;
  readonly artifact: Digest | null;
  readonly cache: CacheTier | null;
  readonly manifest: Pick<ModuleManifest, "name" | "version"> | null;
  /**
   * The module manifest's requirements, each with the decisions of the policy layers that evaluated
   * it.
   */
  readonly asks: readonly {
    readonly what: string;
    readonly rulings: readonly ExplainedDecision[];
  }[];
  /** The policy decisions about the response's changes and required resources. */
  readonly answer: readonly ExplainedDecision[];
  /** The number of entries dropped from `asks` and `answer` because of the length limit. */
  readonly omitted: number;
  readonly limits: RunLimits | null;
  readonly profile: ProfileName | null;
  /** The sorted paths of the request fields in which the restricted profile hid data. */
  readonly hidden: readonly string[];
  /** Null = the response cache was not used. */
  readonly responseCache: CacheOutcome | null;
  /** The duration of each stage that the request reached, in order. */
  readonly stagesMs: Readonly<Partial<Record<Stage, number>>>;
}

/** How a request ended. */
export interface RequestResult {
  readonly outcome: RequestOutcome;
  /** The runtime's error code; null = the runtime reported no error. */
  readonly code: Fatal["code"] | null;
  /** The message of the fatal result, from the runtime or the module. */
  readonly reason: string | null;
}

/** A human-readable policy decision. */
export interface ExplainedDecision extends Omit<PolicyDecision, "request"> {
  readonly action: string;
  /** The attributes of the authorization request, such as `location=ghcr.io/acme/greeter`. */
  readonly about: string;
}

type Stage =
  "input" | "source" | "resolve" | "grant" | "load" | "run" | "answer";

/** Maximum length of each list, so that a module author cannot flood the log. */
const MAX_LISTED = 32;
const MAX_ABOUT_CHARS = 300;

/** Collects the stages and policy decisions of one request. */
export class RequestTrace implements RequestObserver {
  readonly #clock: Clock;
  readonly #stagesMs: Partial<Record<Stage, number>> = {};
  readonly #decisions: (readonly [Stage, PolicyDecision])[] = [];
  readonly #hidden = new Set<string>();
  #stage: Stage = "input";
  #redact = (text: string): string => text;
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

  sourceSelected(source: ModuleSource): void {
    this.#source = source;
  }

  policyEvaluated(decision: PolicyDecision): void {
    this.#decisions.push([this.#stage, decision]);
  }

  setModule(module: ResolvedModule): void {
    this.#found = module;
  }

  setManifest(manifest: ModuleManifest | null): void {
    this.#manifest = manifest;
    this.begin("grant");
  }

  loaded(from: CacheTier): void {
    this.#cache = from;
  }

  addHidden(path: string): void {
    this.#hidden.add(path);
  }

  setResponseCacheOutcome(outcome: CacheOutcome): void {
    this.#responseCache = outcome;
  }

  /** Starts a stage, and records the duration of the previous one. */
  begin(stage: Stage): void {
    const nowMs = this.#clock.monotonicMs();
    this.#stagesMs[this.#stage] = Number((nowMs - this.#sinceMs).toFixed(2));
    this.#stage = stage;
    this.#sinceMs = nowMs;
  }

  /** Takes the function that redacts the module's fatal result, and the names in its response. */
  setRedactor(redact: (text: string) => string): void {
    this.#redact = redact;
  }

  end({ outcome, code, reason }: RequestResult): Explanation {
    this.begin(this.#stage);
    const choice = this.#input?.module;
    const manifest = this.#manifest;
    const allRequirements = this.#requirements();
    const responseDecisions = this.#decisionsIn("answer");
    // Denials are always listed, because they are usually the reason for requesting an explanation.
    const asks = allRequirements.filter(
      ({ rulings }, at) =>
        at < MAX_LISTED || rulings.some(({ allowed }) => !allowed),
    );
    const answer = responseDecisions
      .filter(({ allowed }, at) => at < MAX_LISTED || !allowed)
      .map(explainDecision)
      .map((one) => ({ ...one, about: this.#redact(one.about) }));
    return {
      outcome,
      code,
      reason: outcome === "fatal" ? this.#redact(reason ?? "") : reason,
      source: this.#source && describeSource(this.#source),
      from: choice?.kind === "from" ? choice.pathText : null,
      fence: this.#decisionsIn("source").map(explainDecision),
      digest: this.#found?.module.digest ?? null,
      artifact: this.#found?.imageDigest ?? null,
      cache: this.#cache,
      manifest: manifest && { name: manifest.name, version: manifest.version },
      asks,
      answer,
      omitted:
        allRequirements.length -
        asks.length +
        responseDecisions.length -
        answer.length,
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

  #requirements(): Explanation["asks"] {
    if (this.#manifest === null) return [];
    const decided = new Map(
      this.#decisionsIn("grant").map((one) => [
        JSON.stringify([one.layer, one.request]),
        one,
      ]),
    );
    return requirementsOf(this.#manifest.requires).map(
      ({ request, description }) => ({
        what: description,
        rulings: ["composition", "operator"]
          .flatMap(
            (layer) => decided.get(JSON.stringify([layer, request])) ?? [],
          )
          .map(explainDecision),
      }),
    );
  }
}

function explainDecision({
  layer,
  request,
  allowed,
  rules,
}: PolicyDecision): ExplainedDecision {
  const { action, ...parts } = request;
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
