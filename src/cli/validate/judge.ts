import { listed, quoted } from "../../common/errors.js";
import {
  byXrAndModule,
  currentOf,
  gapText,
  isGap,
} from "../files/current-requests.js";
import { FileError } from "../files/error.js";
import { packageName } from "../files/package-name.js";
import type { Recordings } from "../files/recorded-requests.js";
import { readFileText, readStreamText, yamlFilesBelow } from "../files/text.js";
import { rememberLines, type WrittenLines } from "../files/written-lines.js";
import { readYaml } from "../files/yaml.js";
import { failureText } from "../common/error-text.js";
import { type CheckParts, checkSubject } from "./check.js";
import { createPassedOver, type PassedOver } from "../files/skipped.js";
import { recordedSubjects, withRequests } from "./recorded.js";
import { placeOf, type Report } from "./report.js";
import {
  chooseByInput,
  findHolders,
  findSubjects,
  type Holder,
  type StepChoice,
  type Subject,
} from "../files/steps.js";
import type { Warning } from "./warning.js";

/** How files are judged. */
export interface JudgeOptions {
  readonly parts: CheckParts;
  readonly report: Report;
  /** Judges the steps that call this function, and no others; null = those that their Inputs tell. */
  readonly functionName: string | null;
  /** What each Input is judged with; without files their own Inputs are. */
  readonly recordings: Recordings | null;
  readonly stdin: () => AsyncIterable<Uint8Array>;
}

/** What `validate` ends with: 0 all admitted, 1 one refused, 2 anything else. */
export type ExitCode = 0 | 1 | 2;

const NOT_RECORDED: Warning = {
  code: "not-recorded",
  message: "checked as without --requests: none of them is for this step",
};

/** Judges all Inputs in files and directories, and writes the report. */
export async function judgeFiles(
  locations: readonly string[],
  options: JudgeOptions,
): Promise<ExitCode> {
  const { parts, report } = options;
  const count = {
    admitted: 0,
    refused: 0,
    mistakes: 0,
    warnings: 0,
    failures: 0,
  };
  const passedOver = createPassedOver();
  const lines = rememberLines();
  // A file that cannot be read says nothing about the next.
  const attempt = async <T>(
    file: string,
    work: () => T[] | Promise<T[]>,
  ): Promise<T[]> => {
    try {
      return await work();
    } catch (thrown) {
      if (!(thrown instanceof FileError)) throw thrown;
      fail(thrown, report, file);
      count.failures += 1;
      return [];
    }
  };
  const holders: Holder[] = [];
  for (const location of locations) {
    for (const file of await attempt(location, () => filesAt(location))) {
      const read = () => readHolders(file, passedOver, lines, options);
      holders.push(...(await attempt(nameOfFile(file), read)));
    }
  }
  // Which steps are meant is known when all have been seen.
  const choice = stepChoice(holders, options);
  const judge = async (subjects: readonly Subject[], ...more: Warning[]) => {
    // What holds for an Input is not said again for each of its requests.
    const said = new Set<string>();
    const isNew = ({ code, message }: Warning) =>
      code === "left-out" || code === "not-run" || !said.has(message);
    for (const subject of subjects) {
      try {
        const verdict = await checkSubject(subject, parts);
        const { mistakes } = verdict;
        const warnings = [...verdict.warnings, ...more].filter(isNew);
        for (const { message } of warnings) said.add(message);
        count[mistakes.length === 0 ? "admitted" : "refused"] += 1;
        count.mistakes += mistakes.length;
        count.warnings += warnings.length;
        process.stdout.write(report.verdict({ ...verdict, warnings }, lines));
      } catch (thrown) {
        fail(thrown, report, subject);
        count.failures += 1;
      }
    }
  };
  const {
    requests = [],
    gaps = [],
    unreadable = [],
  } = options.recordings ?? {};
  const unrecorded = currentOf([...requests, ...gaps], byXrAndModule)
    .filter(isGap)
    .map((gap) => ({ where: gap.name, reason: gapText(gap) }));
  for (const { reason, where } of [...unreadable, ...unrecorded]) {
    fail(
      new FileError("file-invalid", `--requests: ${where}: ${reason}`),
      report,
    );
    count.failures += 1;
  }
  if (locations.length === 0) await judge(recordedSubjects(requests));
  const asked = new Set<string | undefined>();
  for (const holder of holders) {
    const find = () => findSubjects(holder, choice, passedOver);
    for (const subject of await attempt(holder.place.file, find)) {
      const each = withRequests(subject, requests);
      for (const { recorded } of each) asked.add(recorded?.name);
      if (each.length > 0) await judge(each);
      else if (requests.length > 0) await judge([subject], NOT_RECORDED);
      else await judge([subject]);
    }
  }
  const unasked = requests
    .map(({ name }) => name)
    .filter((name) => !asked.has(name));
  if (holders.length > 0 && unasked.length > 0) {
    const text = `--requests: no step in these files is for ${listed(unasked, 3)}, by their kind and compositionRef`;
    process.stderr.write(
      asked.size > 0 ? report.remark(text) : report.failure(text, null),
    );
    if (asked.size === 0) count.failures += 1;
  }
  const isEmpty = count.admitted + count.refused === 0;
  if (!isEmpty) process.stdout.write(report.summary(count));
  if (isEmpty && count.failures === 0)
    return fail(nothingFound(options, passedOver), report);
  const others = passedOver.text();
  if (others !== "")
    process.stderr.write(report.remark(`passed over: ${others}`));
  if (count.failures > 0) return 2;
  return count.refused > 0 ? 1 : 0;
}

/**
 * Says on the standard error what went wrong.
 * @param what could not be judged for it: a file or an Input; by default everything
 */
export function fail(
  thrown: unknown,
  report: Report,
  what?: string | Subject,
): 2 {
  const reason = failureText(thrown);
  const line =
    typeof what === "object"
      ? report.failure(`${placeOf(what)}: ${reason}`, what.file)
      : report.failure(reason, what ?? null);
  process.stderr.write(line);
  return 2;
}

/** A check that checked nothing must not look like one that passed. */
function nothingFound(
  { functionName }: JudgeOptions,
  passedOver: PassedOver,
): FileError {
  const step =
    functionName === null
      ? "no pipeline step with an Input of wasm.fn.crossplane.io"
      : `no pipeline step that calls the function ${quoted(functionName)} of --function-name`;
  const found = passedOver.text();
  const others = found === "" ? "" : `; passed over: ${found}`;
  const hint =
    functionName === null && passedOver.hasSteps()
      ? "; --function-name checks the steps that call a function, whatever their input is"
      : "";
  return new FileError(
    "file-invalid",
    `nothing to check: found ${step}, and no Input${others}${hint}`,
  );
}

async function filesAt(location: string): Promise<string[]> {
  return location === "-" ? [location] : await yamlFilesBelow(location);
}

async function readHolders(
  file: string,
  passedOver: PassedOver,
  lines: WrittenLines,
  { stdin }: JudgeOptions,
): Promise<Holder[]> {
  const name = nameOfFile(file);
  const text = await (file === "-"
    ? readStreamText(stdin(), name)
    : readFileText(file));
  const documents = readYaml(text, name, lines.onObject);
  return findHolders(name, documents, passedOver);
}

function stepChoice(
  holders: readonly Holder[],
  { functionName }: JudgeOptions,
): StepChoice {
  if (functionName === null) return chooseByInput(holders);
  const functionNames = new Set([packageName(functionName)]);
  return { functionNames, byInput: false };
}

/** What messages and reports call a file. */
function nameOfFile(file: string): string {
  return file === "-" ? "<stdin>" : file;
}
