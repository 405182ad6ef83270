/** `--save-request` writes a request that `module run --request` replays. */

import {
  type JsonObject,
  type JsonValue,
  toBinary,
  toJson,
} from "@bufbuild/protobuf";

import { errorText, escaped, printable, quoted } from "../../common/errors.js";
import { redactSecrets } from "../../function/index.js";
import { isSecretKind } from "../../util/formats/secret-kind.js";
import { REDACTED_MARKER } from "../../function/recording/index.js";
import {
  type RunFunctionRequest,
  RunFunctionRequestSchema,
} from "../../gen/run_function_pb.js";
import { appendFieldPath } from "../../util/formats/field-path.js";
import { warningText } from "../common/diagnostics.js";
import type { Print } from "../common/exit-code.js";
import {
  isClearlySecret,
  likelySecretFields,
} from "../common/likely-secrets.js";
import { valueAt } from "../crossplane/overrides.js";
import { FileError } from "../files/error.js";
import { objectOrEmpty } from "../files/objects/fields.js";
import {
  isSameOutputFile,
  type OutputFile,
  requireWritable,
  writeOutputFiles,
} from "../files/output-file.js";
import { requestOf } from "../files/requests/recorded-requests.js";
import type { StepRequest } from "./pipeline.js";
import { realPathOf } from "../files/directories/list-files.js";

const FLAG = "--save-request";
const KEPT_INPUT_FIELDS = new Set([
  "apiVersion",
  "kind",
  "config",
  "configFrom",
]);

/** The paths of the fields in which a saved request differs from the original. */
interface Omissions {
  readonly removed: readonly string[];
  readonly redacted: readonly string[];
}

/**
 * Checks the path of `--save-request` before the module is compiled.
 * @throws FileError file-unreadable, file-invalid
 */
export async function requestOutput(
  path: string,
  inputs: readonly (string | undefined)[],
): Promise<OutputFile> {
  const file = { path, flag: FLAG, replaces: true, advice: "" };
  await requireWritable(file);
  for (const input of inputs.filter((one) => one !== undefined))
    if (await isSameOutputFile(path, await realPathOf(input)))
      throw new FileError(
        "file-invalid",
        `${FLAG}: expected a file that this command does not read, got ${quoted(path, 1_000)}`,
      );
  return file;
}

/**
 * Writes a step's whole request, with its secrets redacted as in a recording.
 * @throws FileError file-unreadable, file-invalid
 */
export async function saveStepRequest(
  { request, step }: StepRequest,
  file: OutputFile,
  print: Print,
): Promise<void> {
  const json = toJson(RunFunctionRequestSchema, request) as JsonObject;
  const redacted = redact(json);
  await write(json, file);
  print(
    `saved the request of the step ${quoted(step)} to ${escaped(file.path, 1_000)}: replay it with module run --request`,
  );
  reportOmissions({ removed: [], redacted }, print);
  for (const { path } of likelySecretFields(json))
    print(
      warningText(
        `${pathText(path)} looks like a secret, and was saved as plain text`,
      ),
    );
}

/**
 * Writes a request that also serves as a module's warm-up request.
 * @returns the saved request as RunFunctionRequest bytes
 * @throws FileError file-unreadable, file-invalid
 */
export async function saveWarmUpRequest(
  request: RunFunctionRequest,
  file: OutputFile,
  print: Print,
): Promise<Uint8Array> {
  const json = toJson(RunFunctionRequestSchema, request) as JsonObject;
  const omissions = trimForWarmUp(json);
  await write(json, file);
  print(
    `saved the request to ${escaped(file.path, 1_000)}: read it before you publish it with a module`,
  );
  reportOmissions(omissions, print);
  return toBinary(RunFunctionRequestSchema, requestOf(json, FLAG));
}

export function discardedWarmUpText(reason: string): string {
  return `a server will discard the module's warm-up request, because ${printable(reason, 1_000)} (see docs/go.md#warm-up-request)`;
}

async function write(request: JsonObject, file: OutputFile): Promise<void> {
  const chunks = [Buffer.from(`${JSON.stringify(request, null, 2)}\n`)];
  await writeOutputFiles([{ file, chunks }], () => undefined);
}

/** Prints field paths, and never their values. */
function reportOmissions({ redacted, removed }: Omissions, print: Print): void {
  if (removed.length > 0)
    print(
      `removed from the saved request: ${removed.map(pathText).join(", ")}`,
    );
  if (redacted.length > 0)
    print(
      `redacted in the saved request: ${redacted.map(pathText).join(", ")}`,
    );
}

function pathText(path: string): string {
  return printable(path, 1_000);
}

/** Returns the paths of the redacted fields. */
function redact(request: JsonObject, others: readonly string[] = []): string[] {
  try {
    return redactSecrets(request, others);
  } catch (cause) {
    const message = `${FLAG}: cannot redact the request: ${errorText(cause)}`;
    throw new FileError("file-invalid", message);
  }
}

/** A warm-up request is published with the module, so it keeps only what the function needs. */
function trimForWarmUp(request: JsonObject): Omissions {
  const input = { ...objectOrEmpty(request["input"]) };
  const removed = removeFields(
    input,
    "input",
    (name) => !KEPT_INPUT_FIELDS.has(name),
  );
  request["input"] = input;
  // This must come first, to find the copies of the values that are removed below.
  const redacted = redact(request);
  // Older SDKs cannot parse the capabilities in `meta`.
  removed.push(
    ...removeFields(
      request,
      "",
      (name) => name === "credentials" || name === "meta",
    ),
    ...removeSecrets(request),
  );
  const isKept = (path: string): boolean =>
    !removed.some(
      (parent) =>
        path.startsWith(`${parent}.`) || path.startsWith(`${parent}[`),
    );
  const paths = [...redacted.filter(isKept), ...redactLikelySecrets(request)];
  return { removed, redacted: [...new Set(paths)] };
}

/** The name of a member of `passwords` or `tokens`. */
const SECRET_MEMBER = /(?:password|token)s(?:_|$)/iu;
/** The path of a member that describes a secret, such as `tokens[0].owner` or `tokens.region`. */
const SECRET_METADATA =
  /(?:password|token)s(?:\[\d+\]\.(?!(?:value|key)\b)\w+|\.(?:region|zone|location|env|environment|stage|provider|scopes?))(?:\[\d+\])?$/iu;

/** Replaces the fields that look secret with placeholders, and returns their paths. */
function redactLikelySecrets(request: JsonObject): string[] {
  const fields = likelySecretFields(request);
  const { name, namespace } = objectOrEmpty(
    valueAt(request, ["observed", "composite", "resource", "metadata"]),
  );
  // A placeholder keeps the field's type, so that the function can still decode the request.
  for (const { replace, value } of fields)
    replace(typeof value === "number" ? 0 : REDACTED_MARKER);
  // A doubtful value, such as that of `secretStore`, may also be that of ordinary fields.
  const secrets = fields
    .filter(
      (field) =>
        (SECRET_MEMBER.test(field.name) && !SECRET_METADATA.test(field.path)) ||
        isClearlySecret([field.name, String(field.value)]),
    )
    .map(({ value }) => String(value))
    // A Secret is often named after its XR, whose identity must stay.
    .filter((value) => value !== name && value !== namespace);
  return [...fields.map(({ path }) => path), ...redact(request, secrets)];
}

/** Removes the composed and required Secrets, and returns their paths. */
function removeSecrets(request: JsonObject): string[] {
  const removed: string[] = [];
  for (const state of ["observed", "desired"]) {
    const resources = objectOrEmpty(objectOrEmpty(request[state])["resources"]);
    removed.push(
      ...removeFields(resources, `${state}.resources`, (name) =>
        isSecret(resources[name]),
      ),
    );
  }
  for (const field of ["requiredResources", "extraResources"])
    for (const [name, value] of Object.entries(objectOrEmpty(request[field]))) {
      const list = objectOrEmpty(value);
      const { items } = list;
      if (!Array.isArray(items)) continue;
      for (const [index, item] of items.entries())
        if (isSecret(item))
          removed.push(`${appendFieldPath(field, name)}.items[${index}]`);
      list["items"] = items.filter((item) => !isSecret(item));
    }
  return removed;
}

/** Removes the matching fields of the object at `path`, and returns their paths. */
function removeFields(
  object: JsonObject,
  path: string,
  matches: (name: string) => boolean,
): string[] {
  const names = Object.keys(object).filter(matches);
  for (const name of names) Reflect.deleteProperty(object, name);
  return names.map((name) => appendFieldPath(path, name));
}

function isSecret(entry: JsonValue | undefined): boolean {
  return isSecretKind(objectOrEmpty(objectOrEmpty(entry)["resource"])["kind"]);
}
