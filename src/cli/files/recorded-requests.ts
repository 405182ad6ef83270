import { fromJson, type JsonObject, type JsonValue } from "@bufbuild/protobuf";

import {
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
  LAST_APPLIED,
  parseRecordedRequest,
  type RecordedRequest,
} from "../../function/recording/index.js";
import { isJsonObject } from "../../util/json.js";
import { FileError } from "./error.js";
import { objectOrEmpty } from "./fields.js";
import { packageName } from "./package-name.js";
import { readRecordingBytes, recordingFilesBelow } from "./text.js";

/** What stands at one place: a recorded request, or why it is none. */
export interface FoundRecording {
  readonly file: string;
  /** For example `recorded.jsonl, line 12`. */
  readonly where: string;
  readonly recorded: Parsed<RecordedRequest>;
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
  for (const file of await recordingFilesBelow(location)) {
    const name = escaped(file, 4096);
    try {
      const bytes = await readRecordingBytes(file);
      for (const { line, text } of valuesIn(bytes))
        yield { file, where: `${name}, line ${line}`, recorded: parse(text) };
    } catch (thrown) {
      // A server that records removes old ones meanwhile.
      if (file === location || !(thrown instanceof FileError)) throw thrown;
      const { message } = thrown;
      yield { file, where: name, recorded: { kind: "error", message } };
    }
  }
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
  /** What stands among them and is none. */
  readonly unreadable: readonly {
    readonly where: string;
    readonly reason: string;
  }[];
}

/**
 * Reads files and directories, and keeps the newest request of each composite resource for each version of
 * each module.
 * @throws FileError file-unreadable, file-invalid also when there is none
 */
export async function readRecordings(
  locations: readonly string[],
): Promise<Recordings> {
  const newest = new Map<string, Recording>();
  const unreadable: { where: string; reason: string }[] = [];
  for (const location of locations)
    for await (const { recorded, ...place } of readRecordedRequests(location)) {
      if (recorded.kind === "error") {
        unreadable.push({ where: place.where, reason: recorded.message });
        continue;
      }
      const { module, resource } = recorded.value;
      const name = printable(resource ?? "Operation", 500);
      const found = { ...recorded.value, ...place, name };
      const key = JSON.stringify([name, module.location, module.digest]);
      if (byNameAndAge(found, newest.get(key) ?? found) <= 0)
        newest.set(key, found);
    }
  if (newest.size > 0)
    return { requests: [...newest.values()].sort(byNameAndAge), unreadable };
  const [first] = unreadable;
  throw new FileError(
    "file-invalid",
    first === undefined
      ? `no request is recorded in ${listed(locations.map((one) => escaped(one, 4096)))}: expected what \`module recorded\` prints of a server's --record-dir`
      : `${first.where}: ${first.reason}`,
  );
}

function byNameAndAge(a: Recording, b: Recording): number {
  if (a.name !== b.name) return a.name < b.name ? -1 : 1;
  return Date.parse(b.time) - Date.parse(a.time);
}

/** The first request of each composite resource, or of whatever else `keyOf` tells apart. */
export function firstOfEach(
  requests: readonly Recording[],
  keyOf = ({ name }: Recording) => name,
): Recording[] {
  const first = new Map<string, Recording>();
  for (const one of requests)
    if (!first.has(keyOf(one))) first.set(keyOf(one), one);
  return [...first.values()];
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

/** Whether it ran the module of a location, which may be written with a tag or a digest. */
export function isOfModule(
  { module }: RecordedRequest,
  location: string,
): boolean {
  return [location, packageName(location)].includes(module.location);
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

function parse(text: string): Parsed<RecordedRequest> {
  let value: JsonValue;
  try {
    value = JSON.parse(text) as JsonValue;
  } catch (thrown) {
    return {
      kind: "error",
      message: `expected JSON: ${escaped(errorText(thrown), 200)}`,
    };
  }
  return parseRecordedRequest(value);
}
