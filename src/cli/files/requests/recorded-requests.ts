import { lstat, stat } from "node:fs/promises";
import { basename } from "node:path";

import { fromJson, type JsonObject, type JsonValue } from "@bufbuild/protobuf";

import {
  errnoOf,
  errorText,
  escaped,
  listed,
  quoted,
} from "../../../common/errors.js";
import {
  type RunFunctionRequest,
  RunFunctionRequestSchema,
} from "../../../gen/run_function_pb.js";
import type { Parsed } from "../../../common/ports.js";
import {
  GAP_FILE,
  gapOf,
  LAST_APPLIED,
  parseRecordingLine,
  type RecordedRequest,
  type RecordingGap,
} from "../../../function/recording/index.js";
import { isJsonObject } from "../../../util/formats/json.js";
import { DEEP_NESTING } from "../../../util/formats/protobuf-decode.js";
import { FileError } from "../error.js";
import { fieldList, objectOrEmpty } from "../objects/fields.js";
import { byNameAndAge, type Gap, gapText, nameOf } from "./current-requests.js";
import { packageName } from "../objects/package-name.js";
import { readRecordingBytes } from "../text.js";
import { listFiles } from "../directories/list-files.js";
import { REQUESTS } from "../directories/wanted.js";
import { fileLabel, nameOfFile, STDIN } from "../stdin.js";
import {
  excluder,
  noteSkipped,
  type Search,
} from "../directories/input-files.js";

/**
 * One entry of a recording file: a recorded request, a gap (a marker for an unrecorded request) or
 * a parse error.
 */
export interface FoundRecording {
  readonly file: string;
  /** For example `recorded.jsonl, line 12`. */
  readonly where: string;
  readonly recorded: Parsed<RecordedRequest | RecordingGap>;
  /** The entry as written, if it is valid JSON. */
  readonly value?: JsonValue | undefined;
}

interface ReadOptions extends Pick<Search, "exclude"> {
  readonly readBytes?: (file: string) => Promise<Buffer>;
}

/**
 * Yields the recorded requests in a file written by the server or by `module recorded`. For a
 * directory, reads its `.json` and `.jsonl` files, if any, recursively in path order. Files are
 * read lazily, because they may total hundreds of megabytes.
 * @throws FileError file-unreadable, file-invalid
 */
export async function* readRecordedRequests(
  location: string,
  { exclude = [], readBytes = readRecordingBytes }: ReadOptions = {},
): AsyncGenerator<FoundRecording> {
  const read = new Set<string>();
  // List the directory repeatedly: a running server replaces files, and writes new files for
  // requests that were unrecorded.
  for (let pass = 0; pass < MAX_PASSES; pass += 1) {
    const files = await listFiles(
      location,
      REQUESTS.extensions,
      excluder(location, exclude),
    );
    for (const file of files.filter((one) => !read.has(one))) {
      try {
        yield* entriesOf(file, await readBytes(file));
      } catch (thrown) {
        if (file === location) throw thrown;
        if (await isGone(file, thrown)) continue;
        if (!(thrown instanceof FileError)) throw thrown;
        const recorded = { kind: "error", message: thrown.message } as const;
        yield { file, where: fileLabel(file), recorded };
      }
      read.add(file);
    }
  }
}

const MAX_PASSES = 3;

async function* entriesOf(
  file: string,
  bytes: Buffer,
): AsyncGenerator<FoundRecording> {
  const name = fileLabel(file);
  if (bytes.length === 0 && GAP_FILE.test(basename(file))) {
    const time = (await stat(file)).mtime.toISOString();
    const value = gapOf({ time, resource: null, module: null }, "error");
    yield { file, where: name, recorded: { kind: "ok", value } };
  }
  if (bytes.length === 0 && file === STDIN)
    throw new FileError(
      "file-invalid",
      `${name}: expected requests in JSON, got nothing`,
    );
  for (const { line, text } of valuesIn(bytes))
    yield {
      file: nameOfFile(file),
      where: `${name}, line ${line}`,
      ...parse(text),
    };
}

/** Whether the file was deleted after the directory was listed. False for a dangling symlink. */
async function isGone(file: string, thrown: unknown): Promise<boolean> {
  const cause = thrown instanceof FileError ? thrown.cause : thrown;
  const stats = await lstat(file).catch(() => null);
  return errnoOf(cause) === "ENOENT" && stats?.isSymbolicLink() !== true;
}

/** A recorded request, and where it was found. */
export interface Recording
  extends RecordedRequest, Pick<FoundRecording, "file" | "where"> {
  /** The name of the request's XR, which identifies the request in reports. */
  readonly name: string;
}

/** The merged recordings of several pods. */
export interface Recordings {
  /** Sorted by name, then newest first. */
  readonly requests: readonly Recording[];
  /**
   * Markers for unrecorded requests, sorted like `requests`. Another pod may have recorded the
   * missing request: see `currentOf`.
   */
  readonly gaps: readonly Gap[];
  readonly unreadable: readonly UnreadableEntry[];
}

/** An entry that is neither a recorded request nor a gap. */
interface UnreadableEntry {
  readonly where: string;
  readonly reason: string;
}

/** An entry of files that have plain RunFunctionRequests instead of a recording. */
export interface PlainEntry {
  readonly where: string;
  readonly json: Parsed<JsonObject>;
}

/**
 * Reads files and directories, and keeps the newest request per XR, step and module version.
 * @throws FileError file-unreadable, file-invalid (also if no request is found)
 */
export async function readRecordings(
  locations: readonly string[],
  options?: ReadOptions,
): Promise<Recordings> {
  const { recordings } = await readEntries(locations, options);
  return await requireRequests(recordings, locations, options);
}

/** Like {@link readRecordings}, but also accepts files of plain requests, which have no `kind`. */
export async function readRecordingsOrPlain(
  locations: readonly string[],
  options: ReadOptions,
): Promise<Recordings | PlainEntry[]> {
  const { plain, recordings } = await readEntries(locations, options);
  const isPlain =
    recordings.requests.length + recordings.gaps.length === 0 &&
    plain.some(({ json }) => json.kind === "ok" && !("kind" in json.value));
  return isPlain
    ? plain
    : await requireRequests(recordings, locations, options);
}

async function readEntries(
  locations: readonly string[],
  options?: ReadOptions,
): Promise<{ recordings: Recordings; plain: PlainEntry[] }> {
  const newest = new Map<string, Recording>();
  const gaps: Gap[] = [];
  const unreadable: UnreadableEntry[] = [];
  const plain: PlainEntry[] = [];
  for (const location of locations)
    for await (const { recorded, value, ...source } of readRecordedRequests(
      location,
      options,
    )) {
      if (recorded.kind === "error") {
        const { where } = source;
        unreadable.push({ where, reason: recorded.message });
        plain.push({
          where,
          json: isJsonObject(value) ? { kind: "ok", value } : recorded,
        });
        continue;
      }
      const name = nameOf(recorded.value);
      if (recorded.value.kind === "UnrecordedRequest") {
        gaps.push({ ...recorded.value, name });
        continue;
      }
      const { module, step } = recorded.value;
      const found = { ...recorded.value, ...source, name };
      const key = JSON.stringify([name, module.location, module.digest, step]);
      if (byNameAndAge(found, newest.get(key) ?? found) <= 0)
        newest.set(key, found);
    }
  gaps.sort(byNameAndAge);
  const requests = [...newest.values()].sort(byNameAndAge);
  return { recordings: { requests, gaps, unreadable }, plain };
}

/** @throws FileError file-invalid if there is no recorded request */
async function requireRequests(
  found: Recordings,
  locations: readonly string[],
  { exclude = [] }: ReadOptions = {},
): Promise<Recordings> {
  const { gaps, requests, unreadable } = found;
  if (requests.length > 0) return found;
  const [first] = unreadable;
  const [gap] = gaps;
  const expected = gap ? gapText(gap) : await expectedFiles(locations, exclude);
  throw new FileError(
    "file-invalid",
    first === undefined
      ? `no request is recorded in ${listed(locations.map(fileLabel))}: ${expected}`
      : `${first.where}: ${first.reason}`,
  );
}

async function expectedFiles(
  locations: readonly string[],
  exclude: readonly string[],
): Promise<string> {
  const skipped: string[] = [];
  await noteSkipped(locations, REQUESTS, {
    exclude,
    onUnread: (file) => skipped.push(fileLabel(file)),
  });
  return skipped.length === 0
    ? "expected the output of `module recorded` for a server's --record-dir"
    : `skipped ${listed(skipped)}, expected requests as JSON, in ${REQUESTS.extensions.join(" or ")} files`;
}

/**
 * Filters requests by `--module`.
 * @throws FileError file-invalid if none matches
 */
export function filterByModule(
  requests: readonly Recording[],
  location: string,
): Recording[] {
  const found = requests.filter((one) => isOfModule(one, location));
  if (found.length > 0) return found;
  throw unknownModuleError(
    location,
    requests.map(({ module }) => module.location),
  );
}

/**
 * Filters entries by `--step`, if it is set.
 * @throws FileError file-invalid if none matches
 */
export function filterByStep<T extends Pick<RecordingGap, "step">>(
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

/** The error for a `--module` that matches no recorded request. */
export function unknownModuleError(
  location: string,
  recorded: readonly string[],
): FileError {
  return new FileError(
    "file-invalid",
    `--module: no recorded request ran ${quoted(location, 1_000)}, expected ${listed(recorded.map((name) => escaped(name, 1_000)))}`,
  );
}

/**
 * Filters entries by the XRs in `--only`, if it is set. Matching is case-insensitive, like
 * kubectl's matching of kinds.
 * @throws FileError file-invalid if a name matches no entry
 */
export function filterByXr<T extends { readonly name: string }>(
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

/**
 * Returns the redacted paths in the Input or the XR's spec. They were redacted because they
 * contained a secret's value.
 */
export function redactedSettings(redacted: readonly string[]): string[] {
  return redacted.filter(
    (path) =>
      /^(?:input|observed\.composite\.resource\.spec)\b/u.test(path) &&
      !path.includes(LAST_APPLIED),
  );
}

/** Formats redacted paths for a message. */
export function pathsText(paths: readonly string[]): string {
  return fieldList(paths, 5);
}

/**
 * Whether an entry ran the module at `location`, ignoring any tag or digest. An entry with an
 * unknown module always matches.
 */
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
 * Parses a protojson request, ignoring unknown fields. A recorded Input has both `configFrom` and
 * the resolved `config`; only `config`, which the module reads, is kept.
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
      { ...DEEP_NESTING, ignoreUnknownFields: true },
    );
  } catch (thrown) {
    throw new FileError(
      "file-invalid",
      `${where}: expected a RunFunctionRequest: ${escaped(errorText(thrown), 500)}`,
      { cause: thrown },
    );
  }
}

/** Splits a file into JSON values. Each value starts with `{` at the beginning of a line. */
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

function parse(text: string): Pick<FoundRecording, "recorded" | "value"> {
  let value: JsonValue;
  try {
    value = JSON.parse(text) as JsonValue;
  } catch (thrown) {
    const message = `expected JSON: ${escaped(errorText(thrown), 200)}`;
    return { recorded: { kind: "error", message } };
  }
  return { recorded: parseRecordingLine(value), value };
}
