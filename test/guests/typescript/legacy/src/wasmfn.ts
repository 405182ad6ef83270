/**
 * What every function needs: the component around it, and short ways to read a request and to write
 * a response. Both are messages of gen/run_function_pb.ts.
 */
import {
  create,
  fromBinary,
  type JsonObject,
  type JsonValue,
  type MessageInitShape,
  toBinary,
} from "@bufbuild/protobuf";

// In the component this is `log` of wit/world.wit, everywhere else src/log.ts.
import hostLog, { type LogLevel } from "#log";

import {
  ConditionSchema,
  Ready,
  ResourceSchema,
  ResponseMetaSchema,
  ResultSchema,
  type RunFunctionRequest,
  RunFunctionRequestSchema,
  type RunFunctionResponse,
  RunFunctionResponseSchema,
  Severity,
  StateSchema,
  type Status,
} from "../gen/run_function_pb.ts";

/** How long Crossplane may reuse the answer to an identical request. */
const TTL_SECONDS = 60n;

/** A function: reads the request of a step, and adds to its response. */
export type Compose = (
  request: RunFunctionRequest,
  response: RunFunctionResponse,
) => void | Promise<void>;

/** Ends the pipeline. The message tells whoever owns the composite resource what to change. */
export class Fatal extends Error {}

/** Makes a function the component's `run`: bytes in, bytes out. */
export function component(
  compose: Compose,
): (request: Uint8Array) => Promise<Uint8Array> {
  return async (bytes) => {
    try {
      const request = fromBinary(RunFunctionRequestSchema, bytes);
      const response = await respond(compose, request);
      return toBinary(RunFunctionResponseSchema, response);
    } catch (thrown) {
      const error =
        thrown instanceof Error ? thrown : new Error(String(thrown));
      console.error(error.stack);
      // componentize-js hands a `payload` on as the error that wit/world.wit knows.
      throw Object.assign(error, { payload: error.message });
    }
  };
}

/** Runs a function as the component does, with messages instead of bytes: for unit tests. */
export async function respond(
  compose: Compose,
  init: MessageInitShape<typeof RunFunctionRequestSchema>,
): Promise<RunFunctionResponse> {
  const request = create(RunFunctionRequestSchema, init);
  const response = create(RunFunctionResponseSchema, {
    // Crossplane deletes what a response leaves out.
    desired: request.desired ?? create(StateSchema),
    ...(request.context && { context: request.context }),
  });
  try {
    await compose(request, response);
  } catch (error) {
    if (!(error instanceof Fatal)) throw error;
    addResult(response, Severity.FATAL, error.message);
  }
  // Where a function asks for more, the runtime sets a TTL that fits.
  if (response.requirements === undefined) {
    response.meta ??= create(ResponseMetaSchema, {
      tag: request.meta?.tag ?? "",
      ttl: { seconds: TTL_SECONDS },
    });
  }
  return response;
}

/** The `config` of the step in the Composition. */
export function getConfig(request: RunFunctionRequest): Fields {
  return new Fields(request.input ?? {}).object("config");
}

/** The composite resource, as it is in the cluster. */
export function getComposite(request: RunFunctionRequest): Fields {
  return new Fields(request.observed?.composite?.resource ?? {});
}

/**
 * The namespace for composed resources: the XR's, else its claim's, else `default`. Crossplane sets
 * one only for a namespaced XR, and cannot apply a namespaced resource without it.
 */
export function getNamespace(request: RunFunctionRequest): string {
  const xr = getComposite(request);
  return (
    xr.object("metadata").string("namespace", "") ||
    xr.object("spec").object("claimRef").string("namespace", "") ||
    "default"
  );
}

/** A composed resource as it is in the cluster; undefined until it is there. */
export function getObserved(
  request: RunFunctionRequest,
  name: string,
): Fields | undefined {
  const resource = request.observed?.resources[name]?.resource;
  return resource && new Fields(resource);
}

/** A composed resource as this step or an earlier one desires it. */
export function getDesired(
  response: RunFunctionResponse,
  name: string,
): Fields | undefined {
  const resource = response.desired?.resources[name]?.resource;
  return resource && new Fields(resource);
}

/** Desires a composed resource. Unless this says that it is ready, another step must. */
export function setDesired(
  response: RunFunctionResponse,
  name: string,
  resource: JsonObject,
  ready: Ready = Ready.UNSPECIFIED,
): void {
  response.desired ??= create(StateSchema);
  response.desired.resources[name] = create(ResourceSchema, {
    resource,
    ready,
  });
}

/** Tells whoever owns the composite resource something: an event, on every call. */
export function addResult(
  response: RunFunctionResponse,
  severity: Severity,
  message: string,
): void {
  response.results.push(create(ResultSchema, { severity, message }));
}

/** Sets a condition of the composite resource, such as `DatabaseReady`. */
export function setCondition(
  response: RunFunctionResponse,
  type: string,
  status: Status,
  reason: string,
  message = "",
): void {
  const condition = { type, status, reason, message };
  response.conditions.push(create(ConditionSchema, condition));
}

/**
 * A name for a resource, such as `childName("my-app", "bucket")`: the parts with `-` between them. Where
 * that is no DNS label, or has more than 63 characters, it is made one and ends with a hash.
 */
export function childName(...parts: string[]): string {
  const name = parts.join("-");
  if (/^[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?$/.test(name)) return name;
  const words = name.toLowerCase().match(/[a-z0-9]+/g) ?? ["x"];
  return `${words.join("-").slice(0, 54)}-${hash(name)}`;
}

/** FNV-1a, in 8 hexadecimal digits. */
function hash(text: string): string {
  let hash = 0x811c9dc5;
  for (const byte of new TextEncoder().encode(text)) {
    hash = Math.imul(hash ^ byte, 0x01000193);
  }
  return (hash >>> 0).toString(16).padStart(8, "0");
}

/** Writes a line to the runtime's log. */
export function log(
  level: LogLevel,
  message: string,
  fields: Record<string, string | number | boolean> = {},
): void {
  const texts = Object.entries(fields).map(
    ([name, value]): [string, string] => [name, String(value)],
  );
  hostLog(level, message, texts);
}

interface Kinds {
  string: string;
  number: number;
  boolean: boolean;
  list: JsonValue[];
  object: JsonObject;
}

/**
 * The fields of an object, by name and type. One that is missing or null is the fallback; without a
 * fallback, and where it has another type, the pipeline ends with a result that says so.
 */
export class Fields {
  readonly value: JsonObject;
  readonly #path: string;

  constructor(value: JsonObject, path = "") {
    this.value = value;
    this.#path = path;
  }

  string(name: string, fallback?: string): string {
    return this.#read("string", name, fallback);
  }

  number(name: string, fallback?: number): number {
    return this.#read("number", name, fallback);
  }

  boolean(name: string, fallback?: boolean): boolean {
    return this.#read("boolean", name, fallback);
  }

  list(name: string, fallback?: JsonValue[]): JsonValue[] {
    return this.#read("list", name, fallback);
  }

  /** An object in this one; a missing one has no fields. */
  object(name: string): Fields {
    return new Fields(this.#read("object", name, {}), this.#pathOf(name));
  }

  /** An object of strings, such as labels. */
  strings(name: string): Record<string, string> {
    const fields = this.object(name);
    const names = Object.keys(fields.value);
    return Object.fromEntries(names.map((key) => [key, fields.string(key)]));
  }

  #read<Kind extends keyof Kinds>(
    kind: Kind,
    name: string,
    fallback: Kinds[Kind] | undefined,
  ): Kinds[Kind] {
    const value = this.value[name];
    const found = kindOf(value);
    if (found === kind) return value as Kinds[Kind];
    if ((value ?? undefined) === undefined && fallback !== undefined) {
      return fallback;
    }
    const wanted = kind === "object" ? "an object" : `a ${kind}`;
    throw new Fatal(`${this.#pathOf(name)}: expected ${wanted}, got ${found}`);
  }

  #pathOf(name: string): string {
    return this.#path === "" ? name : `${this.#path}.${name}`;
  }
}

function kindOf(value: JsonValue | undefined): string {
  if (value === undefined) return "nothing";
  if (value === null) return "null";
  return Array.isArray(value) ? "list" : typeof value;
}
