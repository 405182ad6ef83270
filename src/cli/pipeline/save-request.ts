/** `--save-request` writes a request that `module run --request` replays. */
import { realpath } from "node:fs/promises";

import {
  type JsonObject,
  type JsonValue,
  toBinary,
  toJson,
} from "@bufbuild/protobuf";

import { errorText, escaped, printable, quoted } from "../../common/errors.js";
import { isSecretKind, redactSecrets } from "../../function/index.js";
import {
  type RunFunctionRequest,
  RunFunctionRequestSchema,
} from "../../gen/run_function_pb.js";
import type { Print } from "../common/exit-code.js";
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

const FLAG = "--save-request";
const KEPT_INPUT_FIELDS = new Set([
  "apiVersion",
  "kind",
  "config",
  "configFrom",
]);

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
    if (await isSameOutputFile(path, await realpath(input).catch(() => input)))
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
  redact(json);
  await write(json, file);
  print(
    `saved the request of the step ${quoted(step)} to ${escaped(file.path, 1_000)}, with its secrets redacted: replay it with module run --request`,
  );
}

/**
 * Writes a request that also serves as a Go module's warm-up request.
 * @returns the saved request as RunFunctionRequest bytes
 * @throws FileError file-unreadable, file-invalid
 */
export async function saveWarmUpRequest(
  request: RunFunctionRequest,
  file: OutputFile,
  print: Print,
): Promise<Uint8Array> {
  const json = publishable(request);
  await write(json, file);
  print(
    `saved the request to ${escaped(file.path, 1_000)}, without credentials and Secrets`,
  );
  return toBinary(RunFunctionRequestSchema, requestOf(json, FLAG));
}

export function discardedWarmUpText(reason: string): string {
  return `a server will discard the module's warm-up request, because ${printable(reason, 1_000)} (see docs/go.md#warm-up-request)`;
}

async function write(request: JsonObject, file: OutputFile): Promise<void> {
  const chunks = [Buffer.from(`${JSON.stringify(request, null, 2)}\n`)];
  await writeOutputFiles([{ file, chunks }], () => undefined);
}

function redact(request: JsonObject): void {
  try {
    redactSecrets(request);
  } catch (cause) {
    const message = `${FLAG}: cannot redact the request: ${errorText(cause)}`;
    throw new FileError("file-invalid", message);
  }
}

/** A warm-up request is published with the module, so it keeps only what the function needs. */
function publishable(request: RunFunctionRequest): JsonObject {
  const json = toJson(RunFunctionRequestSchema, request) as JsonObject;
  const input = Object.entries(objectOrEmpty(json["input"]));
  json["input"] = Object.fromEntries(
    input.filter(([name]) => KEPT_INPUT_FIELDS.has(name)),
  );
  // This must come first, to find the copies of the values that are removed below.
  redact(json);
  delete json["credentials"];
  // Older SDKs cannot parse its capabilities.
  delete json["meta"];
  for (const state of [json["observed"], json["desired"]]) {
    const resources = objectOrEmpty(objectOrEmpty(state)["resources"]);
    for (const [name, resource] of Object.entries(resources))
      if (isSecret(resource)) Reflect.deleteProperty(resources, name);
  }
  for (const required of [json["requiredResources"], json["extraResources"]])
    for (const list of Object.values(objectOrEmpty(required)).map(
      objectOrEmpty,
    ))
      if (Array.isArray(list["items"]))
        list["items"] = list["items"].filter((item) => !isSecret(item));
  return json;
}

function isSecret(entry: JsonValue): boolean {
  return isSecretKind(objectOrEmpty(objectOrEmpty(entry)["resource"])["kind"]);
}
