import { lstat, stat } from "node:fs/promises";
import { basename } from "node:path";

import { fromJson, type JsonObject, type JsonValue } from "@bufbuild/protobuf";

import {
  errnoOf,
  errorText,
  escaped,
  listed,
  printable,
  quoted,
} from "../../common/errors.js";
import {
  type RunFunctionRequest,
  RunFunctionRequestSchema,
} from "../../gen/run_function_pb.js";
import type { Parsed } from "../../common/ports.js";
import {
  GAP_FILE,
  gapOf,
  LAST_APPLIED,
  parseRecordingLine,
  type RecordedRequest,
  type RecordingGap,
} from "../../function/recording/index.js";
import { isJsonObject } from "../../util/json.js";
import { FileError } from "./error.js";
import { objectOrEmpty } from "./fields.js";
import { byNameAndAge, type Gap, gapText, nameOf } from "./current-requests.js";
import { packageName } from "./package-name.js";
import { readRecordingBytes, recordingFilesBelow } from "./text.js";

/** What stands at one place: a recorded request, or why it is none. */
export interface FoundRecording {
  readonly file: string;
  /** For example `recorded.jsonl, line 12`. */
  readonly where: string;
  readonly recorded: Parsed<RecordedRequest | RecordingGap>;
}

/**
 * The recorded requests in a file, as the server writes one or as `module recorded` prints many, or in the
 * `.json` and `.jsonl` files of a directory, at any depth and in order of path. Each is read when it is
 * asked for: together they may have hundreds of megabytes. A directory may have none.
 * @throws FileError file-unreadable, file-invalid
 */
export async function* readRecordedRequests(
  location: string,
): AsyncGenerator<FoundRecording> {
  const read = new Set<string>();
  // A running server replaces files meanwhile, and closes gaps by writing new ones.
  for (let pass = 0; pass < MAX_PASSES; pass += 1) {
    const files = await recordingFilesBelow(location);
    for (const file of files.filter((one) => !read.has(one))) {
      try {
        yield* readFile(file);
      } catch (thrown) {
        if (file === location) throw thrown;
        if (await isGone(file, thrown)) continue;
        if (!(thrown instanceof FileError)) throw thrown;
        const recorded = { kind: "error", message: thrown.message } as const;
        yield { file, where: escaped(file, 4096), recorded };
      }
      read.add(file);
    }
  }
}

const MAX_PASSES = 3;

async function* readFile(file: string): AsyncGenerator<FoundRecording> {
  const name = escaped(file, 4096);
  const bytes = await readRecordingBytes(file);
  if (bytes.length === 0 && GAP_FILE.test(basename(file))) {
    const time = (await stat(file)).mtime.toISOString();
    const value = gapOf({ time, resource: null, module: null }, "error");
    yield { file, where: name, recorded: { kind: "ok", value } };
  }
  for (const { line, text } of valuesIn(bytes))
    yield { file, where: `${name}, line ${line}`, recorded: parse(text) };
}

/** Whether the file was deleted after the listing. A dangling link was not. */
async function isGone(file: string, thrown: unknown): Promise<boolean> {
  const cause = thrown instanceof FileError ? thrown.cause : thrown;
  const stats = await lstat(file).catch(() => null);
  return errnoOf(cause) === "ENOENT" && stats?.isSymbolicLink() !== true;
}

/** A recorded request, and where it was found. */
export interface Recording
  extends RecordedRequest, Omit<FoundRecording, "recorded"> {
  /** What reports call it: its composite resource. */
  readonly name: string;
}

/** What the recordings of several pods have. */
export interface Recordings {
  /** At least one, in order of name and then the newest first. */
  readonly requests: readonly Recording[];
  /** In the same order. Another pod may have recorded the request: see `currentOf`. */
  readonly gaps: readonly Gap[];
  /** What stands among them and is none. */
  readonly unreadable: readonly {
    readonly where: string;
    readonly reason: string;
  }[];
}

/**
 * Reads files and directories, and keeps the newest request of each composite resource for each step and
 * version of each module.
 * @throws FileError file-unreadable, file-invalid also when there is none
 */
export async function readRecordings(
  locations: readonly string[],
): Promise<Recordings> {
  const newest = new Map<string, Recording>();
  const gaps: Gap[] = [];
  const unreadable: { where: string; reason: string }[] = [];
  for (const location of locations)
    for await (const { recorded, ...place } of readRecordedRequests(location)) {
      if (recorded.kind === "error") {
        unreadable.push({ where: place.where, reason: recorded.message });
        continue;
      }
      const name = nameOf(recorded.value);
      if (recorded.value.kind === "UnrecordedRequest") {
        gaps.push({ ...recorded.value, name });
        continue;
      }
      const { module, step } = recorded.value;
      const found = { ...recorded.value, ...place, name };
      const key = JSON.stringify([name, module.location, module.digest, step]);
      if (byNameAndAge(found, newest.get(key) ?? found) <= 0)
        newest.set(key, found);
    }
  gaps.sort(byNameAndAge);
  const requests = [...newest.values()].sort(byNameAndAge);
  if (requests.length > 0) return { requests, gaps, unreadable };
  const [first] = unreadable;
  const [gap] = gaps;
  const expected = gap
    ? gapText(gap)
    : "expected what `module recorded` prints of a server's --record-dir";
  throw new FileError(
    "file-invalid",
    first === undefined
      ? `no request is recorded in ${listed(locations.map((one) => escaped(one, 4096)))}: ${expected}`
      : `${first.where}: ${first.reason}`,
  );
}

/**
 * Those that ran the module of `--module`.
 * @throws FileError file-invalid when there are none
 */
export function ofModule(
  requests: readonly Recording[],
  location: string,
): Recording[] {
  const found = requests.filter((one) => isOfModule(one, location));
  if (found.length > 0) return found;
  throw noSuchModule(
    location,
    requests.map(({ module }) => module.location),
  );
}

/**
 * Those of `--step`; all without it.
 * @throws FileError file-invalid when there are none
 */
export function ofStep<T extends Pick<RecordingGap, "step">>(
  all: readonly T[],
  step: string | undefined,
): readonly T[] {
  const found = all.filter((one) => step === undefined || one.step === step);
  if (found.length > 0) return found;
  const ids = all.flatMap((one) => one.step ?? []).map((id) => escaped(id));
  throw new FileError(
    "file-invalid",
    `--step: no recorded request has the step ${quoted(step ?? "")}, expected ${listed(ids) || "a recording with steps"}`,
  );
}

/** The refusal of a `--module` that is none of those that were recorded. */
export function noSuchModule(
  location: string,
  recorded: readonly string[],
): FileError {
  return new FileError(
    "file-invalid",
    `--module: no recorded request ran ${quoted(location, 1_000)}, expected ${listed(recorded.map((name) => escaped(name, 1_000)))}`,
  );
}

/**
 * Those of the composite resources that `--only` names, in any letter case, as kubectl takes kinds; all
 * where it names none.
 * @throws FileError file-invalid when one of them is not there
 */
export function onlyOf<T extends { readonly name: string }>(
  all: readonly T[],
  only: readonly string[],
): readonly T[] {
  const isNamed = ({ name }: T, wanted: string) =>
    name.toLowerCase() === wanted.toLowerCase();
  const missing = only.find((name) => !all.some((one) => isNamed(one, name)));
  if (missing === undefined)
    return all.filter(
      (one) => only.length === 0 || only.some((name) => isNamed(one, name)),
    );
  throw new FileError(
    "file-invalid",
    `--only: there is no request of ${quoted(missing, 500)}, expected kind/namespace/name, or kind/name without a namespace: ${listed(all.map(({ name }) => name))}`,
  );
}

/** Those of the paths that were left out that say how a step is set up: a secret's value stood there, too. */
export function leftOutOfSettings(leftOut: readonly string[]): string[] {
  return leftOut.filter(
    (path) =>
      /^(?:input|observed\.composite\.resource\.spec)\b/u.test(path) &&
      !path.includes(LAST_APPLIED),
  );
}

/** Paths that were left out, for a message. */
export function pathsText(paths: readonly string[]): string {
  return listed(
    paths.map((path) => printable(path, 200)),
    5,
  );
}

/** Whether it ran the module of a location, which may have a tag or a digest. An unknown module may be any. */
export function isOfModule(
  { module }: Pick<RecordingGap, "module">,
  location: string,
): boolean {
  return (
    module === null ||
    [location, packageName(location)].includes(module.location)
  );
}

/**
 * The message that a request in protojson stands for; fields that only newer ones have are ignored. A
 * recorded Input has its config twice where `configFrom` names it: here it is where the module finds it.
 * @throws FileError file-invalid
 */
export function requestOf(
  request: JsonObject,
  where: string,
): RunFunctionRequest {
  const { configFrom, ...input } = objectOrEmpty(request["input"]);
  const isConfigTwice =
    configFrom !== undefined && isJsonObject(input["config"]);
  try {
    return fromJson(
      RunFunctionRequestSchema,
      isConfigTwice ? { ...request, input } : request,
      { ignoreUnknownFields: true },
    );
  } catch (thrown) {
    throw new FileError(
      "file-invalid",
      `${where}: expected a RunFunctionRequest: ${escaped(errorText(thrown), 500)}`,
      { cause: thrown },
    );
  }
}

/** The JSON values in a file: each begins with a line that begins with its bracket. */
function* valuesIn(
  bytes: Buffer,
): Generator<{ readonly line: number; readonly text: string }> {
  let line = 1;
  for (let start = 0; start < bytes.length;) {
    const next = bytes.indexOf("\n{", start) + 1;
    const end = next === 0 ? bytes.length : next;
    const text = bytes.toString("utf8", start, end);
    if (text.trim() !== "") yield { line, text };
    line += text.split("\n").length - 1;
    start = end;
  }
}

function parse(text: string): FoundRecording["recorded"] {
  let value: JsonValue;
  try {
    value = JSON.parse(text) as JsonValue;
  } catch (thrown) {
    return {
      kind: "error",
      message: `expected JSON: ${escaped(errorText(thrown), 200)}`,
    };
  }
  return parseRecordingLine(value);
}
