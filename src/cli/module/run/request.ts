import { create, type JsonObject, type JsonValue } from "@bufbuild/protobuf";

import { escaped } from "../../../common/errors.js";
import {
  type RunFunctionRequest,
  RunFunctionRequestSchema,
} from "../../../gen/run_function_pb.js";
import {
  isRecordedRequest,
  LEFT_OUT,
  parseRecordedRequest,
} from "../../../function/recording/index.js";
import { FileError } from "../../files/error.js";
import {
  type KubernetesObject,
  parseManifest,
  readObject,
  readObjects,
} from "../../files/kubernetes-object.js";
import { namingFlag } from "../../files/naming-flag.js";
import { requestOf } from "../../files/recorded-requests.js";
import { readFileText } from "../../files/text.js";
import { readYaml } from "../../files/yaml.js";
import type { Pair } from "../../common/options.js";
import { readContext, readObserved } from "../../render/inputs.js";
import { type Pool, sayOnce } from "../../render/requirements.js";
import type { Say } from "../../common/exit-code.js";
import { isJsonObject } from "../../../util/json.js";

/** The options that say what a module is asked. */
export interface RequestOptions {
  readonly xr?: string;
  readonly config?: string;
  readonly observed?: string;
  readonly context?: readonly Pair[];
  /** Of a whole request, recorded or not, instead of all these. */
  readonly request?: string;
}

/**
 * The request that the options describe; its input names no module yet.
 * @param say told what a recorded one lacks
 * @throws FileError file-unreadable, file-invalid
 */
export async function readRequest(
  options: RequestOptions,
  say: Say,
): Promise<RunFunctionRequest> {
  const { request } = options;
  return await (request === undefined ? made(options) : recorded(request, say));
}

/**
 * What a module may ask for: the objects of `--required-resources`, and what its request has already.
 * @throws FileError file-unreadable, file-invalid
 */
export async function readPool(
  paths: readonly string[],
  say: Say,
): Promise<Pool> {
  const found = await namingFlag("--required-resources", () =>
    Promise.all(paths.map(readObjects)),
  );
  return {
    resources: found.flat(),
    findSchema: () => null,
    keepsGiven: true,
    say: sayOnce(say),
  };
}

async function made(options: RequestOptions): Promise<RunFunctionRequest> {
  const { xr: xrFile } = options;
  const xr =
    xrFile === undefined
      ? someXr()
      : await namingFlag("--xr", () => readObject(xrFile));
  const observed = await readObserved(options.observed ?? null, xr);
  const { context: contextValues = [] } = options;
  const context = await readContext({ contextFiles: [], contextValues });
  const config = await readConfig(options.config);
  return create(RunFunctionRequestSchema, {
    observed: {
      composite: { resource: xr.object },
      resources: Object.fromEntries(
        [...observed].map(([name, { object }]) => [name, { resource: object }]),
      ),
    },
    ...{ desired: {}, context, input: config === null ? {} : { config } },
  });
}

function someXr(): KubernetesObject {
  return parseManifest({
    where: "the composite resource",
    value: {
      ...{ apiVersion: "example.org/v1", kind: "XExample" },
      metadata: { name: "example" },
      spec: {},
    },
  });
}

async function readConfig(
  text: string | undefined,
): Promise<JsonObject | null> {
  if (text === undefined) return null;
  const yaml = isInline(text)
    ? text
    : await namingFlag("--config", () => readFileText(text));
  return onlyObject(yaml, isInline(text) ? "--config" : text);
}

/** Whether `--config` is a config itself, and no file of one. */
export function isInline(text: string): boolean {
  return text.trimStart().startsWith("{");
}

/** One that a server recorded, or a bare one: as `protojson` has it, and people write it. */
async function recorded(file: string, say: Say): Promise<RunFunctionRequest> {
  const text = await namingFlag("--request", () => readFileText(file));
  const value = requestIn(text, file);
  const where = escaped(file, 1_000);
  if (!isRecordedRequest(value)) return requestOf(value, where);
  const parsed = parseRecordedRequest(value);
  if (parsed.kind === "error")
    throw new FileError(
      "file-invalid",
      `--request: ${where}: ${parsed.message}`,
    );
  const { leftOut, request } = parsed.value;
  if (leftOut.length > 0) {
    const some = leftOut.slice(0, MAX_NAMES).map((path) => escaped(path));
    const more = leftOut.length > MAX_NAMES ? ", …" : "";
    say(
      `the recording has ${LEFT_OUT} for the secrets in ${some.join(", ")}${more}`,
    );
  }
  return requestOf(request, where);
}

const MAX_NAMES = 10;

/**
 * The one object in the file of a request.
 * @throws FileError file-invalid
 */
export function requestIn(text: string, file: string): JsonObject {
  return asJson(text) ?? onlyObject(text, file);
}

/** A recorded request may have megabytes, for which YAML takes seconds; null = it is no JSON object. */
function asJson(text: string): JsonObject | null {
  try {
    const value = JSON.parse(text) as JsonValue;
    return isJsonObject(value) ? value : null;
  } catch {
    return null;
  }
}

function onlyObject(yaml: string, source: string): JsonObject {
  const documents = readYaml(yaml, source);
  const [only] = documents;
  if (documents.length === 1 && isJsonObject(only?.value)) return only.value;
  throw new FileError(
    "file-invalid",
    `${escaped(source, 1_000)}: expected one YAML object`,
  );
}
