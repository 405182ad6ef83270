import { listed } from "../../../common/errors.js";
import type {
  Explanation,
  ExplainedDecision,
} from "../../../function/index.js";
import type { CacheTier, Digest, RunUsage } from "../../../common/ports.js";
import type { RecordedRequest } from "../../../function/recording/index.js";
import { pathsText } from "../../files/requests/recorded-requests.js";
import { limitsText } from "../../validate/report.js";
import { escapeForTerminal } from "../../common/guest-log.js";
import { usageText } from "../shared/usage-text.js";

/** The trace of a request that was replayed locally. */
export interface Explained extends Explanation {
  readonly xr: string | null;
  /** The hosts that the module tried to call. */
  readonly calls: readonly string[];
  /** Null if the module did not run. */
  readonly usage: RunUsage | null;
  /** The server's recording metadata; null = a hand-written request. */
  readonly recorded:
    | (Pick<RecordedRequest, "leftOut" | "outcome" | "time"> & {
        readonly digest: Digest;
      })
    | null;
}

const CACHE = {
  memory: "hit: compiled code was in memory",
  disk: "hit: compiled code was on disk",
  published: "miss: precompiled code was downloaded",
  compiled: "miss: the module was compiled",
} as const satisfies Record<CacheTier, string>;

const LAYERS = {
  composition: "compositionPolicy",
  operator: "operator policy",
} as const;

/**
 * Formats a trace as human-readable text, with a few lines for each stage that the request reached.
 */
export function explainedText(explained: Explained): string {
  const {
    answer,
    cache,
    calls,
    code,
    limits,
    omitted,
    outcome,
    reason,
    usage,
  } = explained;
  const times = Object.entries(explained.stagesMs).map(
    ([stage, ms]) => `${stage} ${ms.toFixed(1)} ms`,
  );
  const sections = {
    request: requestLines(explained),
    source: sourceLines(explained),
    fence: sourcePolicyLines(explained),
    manifest: manifestLines(explained),
    cache: cache === null ? [] : [CACHE[cache]],
    limits: limits === null ? [] : [limitsText(limits)],
    used: limits && usage ? [usageText(usage, limits)] : [],
    profile: profileLines(explained),
    calls:
      calls.length === 0 ? [] : [`${listed(calls)}: not sent during a replay`],
    answer: answer.map(authorizationText),
    omitted: omitted === 0 ? [] : [`${omitted} more, none of them refused`],
    time: [times.join(", ")],
    outcome: [
      `${outcome}${code === null ? "" : ` [${code}]`}${reason === null ? "" : `: ${reason}`}`,
    ],
  };
  return Object.entries(sections)
    .flatMap(([label, lines]) =>
      lines.map(
        (line, at) =>
          `${(at === 0 ? label : "").padEnd(10)}${escapeForTerminal(line)}\n`,
      ),
    )
    .join("");
}

function requestLines({ recorded, xr }: Explained): string[] {
  if (recorded === null) return [];
  const { leftOut, outcome, time } = recorded;
  return [
    `${xr ?? ""}, recorded at ${time} as ${outcome}`,
    ...(leftOut.length === 0 ? [] : [`redacted: ${pathsText(leftOut)}`]),
  ];
}

function profileLines({ hidden, profile }: Explained): string[] {
  if (profile === null) return [];
  return [
    profile,
    ...hidden.map((path) => `hidden from the module: all or part of ${path}`),
  ];
}

function sourceLines({ digest, from, recorded, source }: Explained): string[] {
  const chosenBy =
    from === null ? "the Input" : `${from} of the composite resource`;
  if (source === null) return from === null ? [] : [`none from ${chosenBy}`];
  const other =
    recorded === null || recorded.digest === digest
      ? ""
      : `; the server ran ${recorded.digest}`;
  return [
    `${source}, named by ${chosenBy}`,
    ...(digest === null ? [] : [`module ${digest}${other}`]),
  ];
}

function sourcePolicyLines({ fence, from, source }: Explained): string[] {
  if (source === null || fence.length > 0) return fence.map(authorizationText);
  return [
    from === null
      ? "none: the Composition's author chose the module"
      : "the files of --module-dir",
  ];
}

function manifestLines({
  asks,
  code,
  manifest,
  stagesMs,
}: Explained): string[] {
  if (stagesMs.grant === undefined) return [];
  if (manifest === null) return ["none: the module requires nothing"];
  const name = [manifest.name ?? "the module", manifest.version ?? []]
    .flat()
    .join(" ");
  const notEvaluated =
    code === "operator-policy-missing"
      ? "refused: there is no --sandbox-policy-file"
      : "not evaluated: the request had already ended";
  return [
    `${name} requires${asks.length === 0 ? " nothing" : ""}`,
    ...asks.flatMap(({ rulings, what }) => [
      what,
      ...rulings.map((one) => `  ${decisionText(one)}`),
      ...(rulings.some(({ layer }) => layer === "operator")
        ? []
        : [`  ${LAYERS.operator}: ${notEvaluated}`]),
    ]),
  ];
}

function authorizationText(decision: ExplainedDecision): string {
  return `${decision.action} ${decision.about}: ${decisionText(decision)}`;
}

function decisionText({
  action,
  allowed,
  layer,
  rules,
}: ExplainedDecision): string {
  const [yes, no] =
    action === "requireSignature"
      ? ["required", "not required"]
      : ["granted", "refused"];
  const why =
    rules.length === 0 ? ", no rule matches" : ` by rule ${listed(rules)}`;
  return `${LAYERS[layer]}: ${allowed ? yes : no}${why}`;
}
