import { BinaryWriter, WireType } from "@bufbuild/protobuf/wire";

/** A JSON value that `google.protobuf.Struct` can represent. */
export type Json =
  | string
  | number
  | boolean
  | null
  | readonly Json[]
  | { readonly [key: string]: Json };

/** The parts of a RunFunctionRequest. `observed` and `desired` are serialized States. */
export interface RequestParts {
  readonly modulePath: string;
  /** The Input's `limits.timeout`. */
  readonly timeout?: string;
  /** The Input's `limits.memory`. */
  readonly memory?: string;
  /** Fields of the Input's `module`. They take precedence over `modulePath`. */
  readonly module?: Readonly<Record<string, Json>>;
  readonly compositionPolicy?: string;
  readonly profile?: "restricted";
  readonly config?: Json;
  /** The Input's `env`. */
  readonly env?: readonly { readonly name: string; readonly value: string }[];
  /** The Input's `responseCache.maxAge`. */
  readonly cacheMaxAge?: string;
  /** For a native function, whose Input is the config itself. */
  readonly isNative?: boolean;
  /** The data of each step credential, by name. */
  readonly credentials?: Readonly<Record<string, Record<string, string>>>;
  readonly observed?: Uint8Array;
  readonly desired?: Uint8Array;
  /** The objects of one requirement. */
  readonly required?: readonly Json[];
}

/**
 * Encodes a RunFunctionRequest, by default for a Path module. It does not use the server's encoder,
 * so that the requests are independent of the code under test.
 */
export function runFunctionRequest(parts: RequestParts): Uint8Array {
  const input: Json = {
    apiVersion: "wasm.fn.crossplane.io/v1",
    kind: "Input",
    module: {
      type: "Path",
      ...(parts.module ?? { path: parts.modulePath }),
    },
    limits: {
      ...(parts.timeout === undefined ? {} : { timeout: parts.timeout }),
      ...(parts.memory === undefined ? {} : { memory: parts.memory }),
    },
    ...(parts.compositionPolicy === undefined
      ? {}
      : { compositionPolicy: parts.compositionPolicy }),
    ...(parts.cacheMaxAge === undefined
      ? {}
      : { responseCache: { maxAge: parts.cacheMaxAge } }),
    ...(parts.env === undefined ? {} : { env: parts.env }),
    ...(parts.profile === undefined ? {} : { profile: parts.profile }),
    ...(parts.config === undefined ? {} : { config: parts.config }),
  };
  return concat([
    delimited(1, delimited(1, text("c0ffee"))),
    delimited(2, parts.observed ?? smallState()),
    delimited(3, parts.desired ?? smallState()),
    delimited(4, struct(parts.isNative ? (parts.config ?? {}) : input)),
    ...Object.entries(parts.credentials ?? {}).map(credential),
    ...(parts.required ? [requirement(parts.required)] : []),
  ]);
}

function requirement(objects: readonly Json[]): Uint8Array {
  const items = objects.map((object) => delimited(1, resource(object)));
  return delimited(
    8,
    concat([delimited(1, text("all")), delimited(2, concat(items))]),
  );
}

/** Encodes a State with only a small composite resource. */
export function smallState(
  spec: Readonly<Record<string, Json>> = {},
  metadata: Readonly<Record<string, Json>> = {},
): Uint8Array {
  return delimited(
    1,
    resource({
      ...composite,
      metadata: { ...composite.metadata, ...metadata },
      spec: { ...composite.spec, ...spec },
    }),
  );
}

/**
 * Encodes a State of at least `minBytes`, and less than 2 KiB more. It has a composite resource and
 * many composed resources, each a tree of small fields.
 * @param isReversed whether to write each object's fields in reverse order
 */
export function treeState(minBytes: number, isReversed = false): Uint8Array {
  const parts = [smallState()];
  let sizeBytes = 0;
  for (let index = 0; sizeBytes < minBytes; index++) {
    const name = `resource-${index.toString().padStart(6, "0")}`;
    const entry = stateEntry(
      name,
      isReversed ? reversed(composed(name)) : composed(name),
    );
    parts.push(entry);
    sizeBytes += entry.length;
  }
  return concat(parts);
}

/** The states of a settled XR whose resources have generated names. */
export interface SettledStates {
  /** Resources of 4 KB as the API server returns them, with `managedFields`. */
  readonly observed: Uint8Array;
  /** A module's output for those resources, without names or status. */
  readonly desired: Uint8Array;
}

/** @param nameOf the name that Crossplane generated for a resource */
export function settledStates(
  count: number,
  nameOf: (prefix: string, xrUid: string, resourceName: string) => string,
): SettledStates {
  const uid = "0fcde164-eaed-483f-8010-81ea6b6dc699";
  const xr = { ...composite, metadata: { ...composite.metadata, uid } };
  const observed = [delimited(1, resource(xr))];
  const desired: Uint8Array[] = [];
  for (let index = 0; index < count; index++) {
    const name = `resource-${String(index)}`;
    const type = { apiVersion: "example.org/v1", kind: "Thing" };
    const spec = { forProvider: leaves("field", 14) };
    const labels = leaves("label", 6);
    const manager = { manager: "crossplane", fieldsV1: leaves("f:field", 28) };
    const metadata = {
      name: nameOf("greeting-", uid, name),
      generateName: "greeting-",
      namespace: "team-a",
      uid,
      resourceVersion: "1079",
      generation: 2,
      creationTimestamp: "2026-01-01T00:00:00Z",
      labels,
      annotations: { "crossplane.io/composition-resource-name": name },
      ownerReferences: [{ kind: "XGreeting", name: "greeting", uid }],
      managedFields: [manager, manager],
    };
    const status = { atProvider: leaves("status", 8) };
    observed.push(stateEntry(name, { ...type, metadata, spec, status }));
    desired.push(stateEntry(name, { ...type, metadata: { labels }, spec }));
  }
  return { observed: concat(observed), desired: concat(desired) };
}

/** Encodes one composed resource of a State. */
export function stateEntry(
  name: string,
  json: Json,
  connectionDetails: Readonly<Record<string, string>> = {},
): Uint8Array {
  const entry = (key: string, content: Uint8Array) =>
    delimited(2, concat([delimited(1, text(key)), delimited(2, content)]));
  const details = Object.entries(connectionDetails).map(([key, content]) =>
    entry(key, text(content)),
  );
  return entry(name, concat([resource(json), ...details]));
}

const composite = {
  apiVersion: "example.org/v1",
  kind: "XGreeting",
  metadata: { name: "greeting", namespace: "team-a" },
  spec: { region: "eu-central-1" },
};

function credential([name, data]: [
  string,
  Readonly<Record<string, string>>,
]): Uint8Array {
  const entries = Object.entries(data).map(([key, content]) =>
    delimited(
      1,
      concat([delimited(1, text(key)), delimited(2, text(content))]),
    ),
  );
  const credentials = delimited(1, concat(entries));
  return delimited(
    7,
    concat([delimited(1, text(name)), delimited(2, credentials)]),
  );
}

function composed(name: string): Json {
  return {
    apiVersion: "example.org/v1",
    kind: "Thing",
    metadata: {
      name,
      labels: leaves("label", 6),
      annotations: leaves("annotation", 6),
    },
    spec: {
      forProvider: {
        ...leaves("field", 8),
        nested: { deeper: leaves("leaf", 6) },
      },
    },
    status: { atProvider: leaves("status", 8) },
  };
}

function reversed(json: Json): Json {
  if (typeof json !== "object" || json === null || Array.isArray(json))
    return json;
  const fields = Object.entries(json as Readonly<Record<string, Json>>);
  return Object.fromEntries(
    fields.reverse().map(([key, member]) => [key, reversed(member)]),
  );
}

/** `count` fields with values of twenty bytes. */
function leaves(prefix: string, count: number): Record<string, Json> {
  return Object.fromEntries(
    Array.from({ length: count }, (_, index) => {
      const key = `${prefix}-${index}`;
      return [key, `value-of-${key}`.padEnd(20, "x").slice(0, 20)];
    }),
  );
}

function resource(json: Json): Uint8Array {
  return delimited(1, struct(json));
}

function struct(json: Json): Uint8Array {
  const entries = Object.entries(json as Record<string, Json>);
  return concat(
    entries.map(([key, member]) =>
      delimited(
        1,
        concat([delimited(1, text(key)), delimited(2, value(member))]),
      ),
    ),
  );
}

function value(json: Json): Uint8Array {
  if (json === null)
    return new BinaryWriter().tag(1, WireType.Varint).int32(0).finish();
  if (typeof json === "number")
    return new BinaryWriter().tag(2, WireType.Bit64).double(json).finish();
  if (typeof json === "string") return delimited(3, text(json));
  if (typeof json === "boolean")
    return new BinaryWriter().tag(4, WireType.Varint).bool(json).finish();
  if (Array.isArray(json))
    return delimited(
      6,
      concat(json.map((item: Json) => delimited(1, value(item)))),
    );
  return delimited(5, struct(json));
}

function delimited(field: number, payload: Uint8Array): Uint8Array {
  return new BinaryWriter()
    .tag(field, WireType.LengthDelimited)
    .bytes(payload)
    .finish();
}

function text(value: string): Uint8Array {
  return Buffer.from(value, "utf8");
}

function concat(parts: readonly Uint8Array[]): Uint8Array {
  return Buffer.concat(parts);
}
