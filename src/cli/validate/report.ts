import { appendDetail, escaped } from "../../common/errors.js";
import type { WrittenLines } from "../files/written-lines.js";
import { jsonLine } from "../common/json-line.js";
import type { RunLimits } from "../../common/ports.js";
import type { Mistake, Verdict } from "./finding.js";
import { placeOfFinding } from "./place.js";
import type { Subject } from "../files/steps.js";
import type { Warning } from "./warning.js";

/** How verdicts are told. */
export interface Report {
  /** Lines of one verdict, each ended. */
  verdict(verdict: Verdict, lines: WrittenLines): string;
  /** What ends the report. */
  summary(count: Count): string;
  /**
   * A line for the standard error, ended, about what cannot be judged.
   * @param file whose fault it is; null = nobody's in particular
   */
  failure(text: string, file: string | null): string;
  /** The same about what was not judged. */
  remark(text: string): string;
}

/** How many there were. */
export interface Count {
  readonly admitted: number;
  readonly refused: number;
  /** Of all that are refused. */
  readonly mistakes: number;
  readonly warnings: number;
}

const errorLine = (text: string) => `validate: ${text}\n`;

/**
 * For people: a line for each Input or for each of its mistakes, what else is to be said about it below, and
 * a last line that counts.
 */
export const textReport: Report = {
  verdict(verdict, lines) {
    const { subject, mistakes, grants, warnings } = verdict;
    const refusals = mistakes.map((mistake) => {
      const { line } = placeOfFinding(mistake, subject, lines);
      return `${placeOf(subject, line)}: ${refusalText(mistake)}`;
    });
    const told = [
      ...(mistakes.length > 0
        ? refusals
        : [`${placeOf(subject)}: OK (${details(verdict)})`]),
      ...warnings.map(({ message }) => `  warning: ${message}`),
      ...namesLine("credentials", grants?.credentials),
      ...namesLine("env", grants?.env),
    ];
    return told.map((line) => `${line}\n`).join("");
  },
  summary({ admitted, refused, mistakes, warnings }) {
    const all = mistakes > refused ? ` for ${mistakes} mistakes` : "";
    return `${admitted} admitted, ${refused} refused${all}, ${warnings} ${warnings === 1 ? "warning" : "warnings"}\n`;
  },
  failure: errorLine,
  remark: errorLine,
};

/** For programs: a JSON object on a line for each Input. `docs/validate.md` promises its fields. */
export const jsonReport: Report = {
  verdict(verdict, lines) {
    const { subject, module, from, limits } = verdict;
    const { compositionPolicy, grants, profile } = verdict;
    const placed = (finding: Mistake | Warning) => ({
      code: finding.code,
      message: finding.message,
      ...("detail" in finding && { detail: finding.detail }),
      ...placeOfFinding(finding, subject, lines),
    });
    const mistakes = verdict.mistakes.map(placed);
    const [refusal] = mistakes;
    const { file, document, step } = subject;
    return jsonLine({
      file,
      document,
      kind: step?.kind ?? null,
      composition: step?.composition ?? null,
      step: step?.name ?? null,
      index: step?.index ?? null,
      resource: subject.recorded?.name,
      line: refusal?.line ?? placeOfFinding(null, subject, lines).line,
      verdict: refusal === undefined ? "admitted" : "refused",
      code: refusal?.code ?? null,
      message: refusal?.message ?? null,
      mistakes,
      module,
      from,
      limits,
      profile,
      compositionPolicy,
      warnings: verdict.warnings.map(placed),
      credentials: grants?.credentials ?? null,
      env: grants?.env ?? null,
    });
  },
  summary: () => "",
  failure: errorLine,
  remark: errorLine,
};

const MAX_PATH_CHARS = 4096;

/** How people are told which Input is meant: its file, with the line if there is one, and its step or name. */
export function placeOf(subject: Subject, line: number | null = null): string {
  const at = line === null ? "" : `:${line}`;
  return `${escaped(subject.file, MAX_PATH_CHARS)}${at}: ${nameOf(subject)}`;
}

/** The same without the file. */
export function nameOf(subject: Subject): string {
  const { file, recorded } = subject;
  if (recorded === undefined) return inputNameOf(subject);
  return recorded.file === file
    ? recorded.name
    : `${inputNameOf(subject)} for ${recorded.name}`;
}

function inputNameOf({ document, step, name }: Subject): string {
  if (step === null) {
    return name === ""
      ? `Input document[${document}]`
      : `Input/${escaped(name)}`;
  }
  const composition =
    step.composition === ""
      ? `${step.kind} document[${document}]`
      : `${step.kind}/${escaped(step.composition)}`;
  const stepName = step.name === "" ? "" : ` ${escaped(step.name)}`;
  return `${composition} pipeline[${step.index}]${stepName}`;
}

/** A mistake as people read it. */
export function refusalText({ code, message, detail }: Mistake): string {
  return `refused [${code}]: ${appendDetail(message, detail)}`;
}

function details(verdict: Verdict): string {
  const { limits, compositionPolicy, profile } = verdict;
  return [
    moduleText(verdict),
    ...(limits === null ? [] : [`limits ${limitsText(limits)}`]),
    ...(profile === null ? [] : [`profile ${profile}`]),
    ...(compositionPolicy ? ["compositionPolicy"] : []),
    ...unseenText(verdict),
  ].join(", ");
}

/** A step is admitted whose module is not even there. */
function unseenText({ module, grants, warnings }: Verdict): string[] {
  const isSaid = warnings.some(({ code }) => code === "not-resolved");
  if (module === null || grants !== null || isSaid) return [];
  const flags = module.location === null ? "--resolve and --xr" : "--resolve";
  return [`module not looked at: add ${flags}`];
}

function moduleText({ module, from }: Verdict): string {
  const field = `${from ?? ""} of the composite resource`;
  if (module === null) return `no module, ${field} is not set`;
  if (module.location === null) return `${module.type} named by ${field}`;
  return `${module.type} ${escaped(module.location, MAX_PATH_CHARS)}`;
}

/** What a step may use, as people read it. */
export function limitsText({
  timeoutMs,
  memoryBytes,
  concurrency,
}: RunLimits): string {
  const runs = concurrency === null ? "" : ` concurrency ${concurrency}`;
  return `timeout ${timeoutMs / 1000}s memory ${quantity(memoryBytes)}${runs}`;
}

/** As a Kubernetes quantity, in the largest unit that it is a whole number of. */
function quantity(bytes: number): string {
  let value = bytes;
  let unit = "";
  for (const next of ["Ki", "Mi", "Gi"]) {
    if (value % 1024 !== 0) break;
    value /= 1024;
    unit = next;
  }
  return `${value}${unit}`;
}

function namesLine(label: string, names: readonly string[] = []): string[] {
  if (names.length === 0) return [];
  return [`  ${label}: ${names.map((name) => escaped(name)).join(", ")}`];
}
