import { listed, quoted } from "../../common/errors.js";
import {
  byXrAndModule,
  currentOf,
  gapText,
  isGap,
} from "../files/requests/current-requests.js";
import { FileError } from "../files/error.js";
import {
  inputFilesAt,
  readUnlessUnrelated,
  reportUnread,
  type Search,
} from "../files/directories/input-files.js";
import { packageName } from "../files/objects/package-name.js";
import type { Recordings } from "../files/requests/recorded-requests.js";
import { readFileText } from "../files/text.js";
import { createLineIndex } from "../files/objects/line-index.js";
import { readYaml } from "../files/yaml/yaml.js";
import { failureText } from "../common/error-text.js";
import type { ExitCode } from "../common/exit-code.js";
import { type CheckParts, checkInput } from "./check.js";
import {
  createSkipCounter,
  type SkipCounter,
} from "../files/directories/skipped.js";
import { recordedInputs, withRequests } from "./recorded.js";
import { isNotLoaded, isNotPulled, locationOf, type Report } from "./report.js";
import {
  selectByInput,
  findContainers,
  findInputs,
  type InputContainer,
  type StepSelector,
  type FoundInput,
} from "../files/objects/steps.js";
import type { Field } from "../files/objects/fields.js";
import type { KubernetesObject } from "../files/objects/kubernetes-object.js";
import { INPUTS } from "../files/directories/wanted.js";
import { nameOfFile } from "../files/stdin.js";
import { stepWarnings, type Warning } from "./warning.js";
import { definitionWarnings, findDefinitions } from "./definitions.js";

export interface ValidateFilesOptions {
  readonly parts: CheckParts;
  readonly report: Report;
  /** The number of warnings about the flags, which are already printed. */
  readonly flagWarnings: number;
  /** The XRD of `--xrd`. */
  readonly definition: KubernetesObject | null;
  /** Checks only the steps that call this function. Null selects steps by their Input. */
  readonly functionName: string | null;
  /** The requests to check each Input with. Without files, the requests' own Inputs are checked. */
  readonly recordings: Recordings | null;
  readonly search: Search;
}

const NOT_RECORDED: Warning = {
  code: "not-recorded",
  message:
    "checked without a recorded request: none in --requests is for this step",
};

/**
 * Validates all Inputs in the given files and directories, and prints the report.
 * @returns 0 if all Inputs are admitted, 1 if one is refused, 2 for any other error
 */
export async function validateFiles(
  locations: readonly string[],
  options: ValidateFilesOptions,
): Promise<ExitCode> {
  const { flagWarnings, parts, report } = options;
  const count = {
    admitted: 0,
    notLoaded: 0,
    notPulled: 0,
    refused: 0,
    errors: 0,
    warnings: flagWarnings,
    failures: 0,
  };
  const skipped = createSkipCounter();
  const lines = createLineIndex();
  // An unreadable file is reported and does not stop the others.
  const reportErrors = async <T>(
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
  const containers: InputContainer[] = [];
  const definitions: Field[] = [];
  const readContainers = async (file: string): Promise<InputContainer[]> => {
    const name = nameOfFile(file);
    const text = await readFileText(file);
    const documents = readYaml(text, name, lines.onObject);
    definitions.push(...findDefinitions(documents));
    return findContainers(name, documents, skipped);
  };
  for (const location of locations) {
    const list = () => inputFilesAt(location, INPUTS, options.search, skipped);
    for (const file of await reportErrors(location, list)) {
      const read = () =>
        readUnlessUnrelated(file, location, INPUTS, skipped, () =>
          readContainers(file),
        );
      for (const container of await reportErrors(nameOfFile(file), read))
        containers.push(container);
    }
  }
  await reportUnread(locations, INPUTS, options.search, skipped);
  // Read all files first, because step selection depends on all of them.
  const selector = stepSelector(containers, options);
  const checkAll = async (
    targets: readonly FoundInput[],
    ...more: Warning[]
  ) => {
    // Print a warning about the Input once, not for each of its requests.
    const printed = new Set<string>();
    const isNew = ({ code, message }: Warning) =>
      code === "left-out" || code === "not-run" || !printed.has(message);
    for (const target of targets) {
      try {
        const verdict = await checkInput(target, parts);
        const { errors } = verdict;
        const warnings = [
          ...verdict.warnings,
          ...stepWarnings(target),
          ...definitionWarnings(target, options.definition, definitions),
          ...more,
        ].filter(isNew);
        for (const { message } of warnings) printed.add(message);
        count[errors.length === 0 ? "admitted" : "refused"] += 1;
        if (errors.length === 0 && isNotLoaded(verdict)) count.notLoaded += 1;
        if (isNotPulled(verdict)) count.notPulled += 1;
        count.errors += errors.length;
        count.warnings += warnings.length;
        process.stdout.write(report.verdict({ ...verdict, warnings }, lines));
      } catch (thrown) {
        fail(thrown, report, target);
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
  if (locations.length === 0) await checkAll(recordedInputs(requests));
  const matched = new Set<string | undefined>();
  for (const container of containers) {
    const find = () => findInputs(container, selector, skipped);
    for (const target of await reportErrors(container.location.file, find)) {
      const each = withRequests(target, requests);
      for (const { recorded } of each) matched.add(recorded?.name);
      if (each.length > 0) await checkAll(each);
      else if (requests.length > 0) await checkAll([target], NOT_RECORDED);
      else await checkAll([target]);
    }
  }
  const unmatched = requests
    .map(({ name }) => name)
    .filter((name) => !matched.has(name));
  if (containers.length > 0 && unmatched.length > 0) {
    const text = `--requests: no step in these files matches the kind and compositionRef of ${listed(unmatched, 3)}`;
    process.stderr.write(
      matched.size > 0 ? report.notice(text) : report.failure(text, null),
    );
    if (matched.size === 0) count.failures += 1;
  }
  const isEmpty = count.admitted + count.refused === 0;
  if (!isEmpty) process.stdout.write(report.summary(count));
  if (isEmpty && count.failures === 0)
    return fail(noInputError(options, skipped), report);
  const others = skipped.text();
  if (others !== "") process.stderr.write(report.notice(`skipped: ${others}`));
  if (count.failures > 0) return 2;
  return count.refused > 0 ? 1 : 0;
}

/**
 * Prints an error on stderr.
 * @param target the file or Input that could not be checked; omit it if the whole command failed
 */
export function fail(
  thrown: unknown,
  report: Report,
  target?: string | FoundInput,
): 2 {
  const reason = failureText(thrown);
  const line =
    typeof target === "object"
      ? report.failure(`${locationOf(target)}: ${reason}`, target.file)
      : report.failure(reason, target ?? null);
  process.stderr.write(line);
  return 2;
}

/** Finding no Input is an error, so that a wrong path cannot pass a CI check. */
function noInputError(
  { functionName }: ValidateFilesOptions,
  skipped: SkipCounter,
): FileError {
  const step =
    functionName === null
      ? "no pipeline step with an Input of wasm.fn.crossplane.io"
      : `no pipeline step that calls the function ${quoted(functionName)} of --function-name`;
  const found = skipped.text();
  const others = found === "" ? "" : `; skipped: ${found}`;
  const hint =
    functionName === null && skipped.hasSteps()
      ? "; --function-name checks the steps that call a function, whatever their input is"
      : "";
  return new FileError(
    "file-invalid",
    `nothing to check: found ${step}, and no Input${others}${hint}`,
  );
}

function stepSelector(
  containers: readonly InputContainer[],
  { functionName }: ValidateFilesOptions,
): StepSelector {
  if (functionName === null) return selectByInput(containers);
  const functionNames = new Set([packageName(functionName)]);
  return { functionNames, byInput: false };
}
