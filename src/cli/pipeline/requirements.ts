import { isDeepStrictEqual } from "node:util";

import { create, equals } from "@bufbuild/protobuf";

import {
  type Requirements,
  RequirementsSchema,
  type Resources,
  type ResourceSelector,
  ResourcesSchema,
  type RunFunctionRequest,
  type RunFunctionResponse,
  type Schema,
  SchemaSchema,
  Severity,
} from "../../gen/run_function_pb.js";
import { quoted } from "../../common/errors.js";
import type { Selector } from "./composition.js";
import { RenderError } from "../crossplane/error.js";
import type {
  KubernetesObject,
  TypeMeta,
} from "../files/objects/kubernetes-object.js";
import { withExactIntegers } from "../files/objects/rounded.js";
import { compare } from "../common/compare-strings.js";
import type { Diagnostics } from "../common/diagnostics.js";
import { groupOf, identityOf } from "../crossplane/kinds.js";
import { upsert } from "./object-store.js";
import type { FindSchema } from "./schemas.js";

/** Calls a function once. */
export type Call = (
  request: RunFunctionRequest,
) => Promise<RunFunctionResponse>;

/** Crossplane repeats a function call at most this many times. */
const MAX_ITERATIONS = 5;

/** The objects and schemas that satisfy a function's requirements. */
export interface Pool {
  readonly resources: readonly KubernetesObject[];
  /**
   * An object that replaces its copy in `resources`, or is added to that list. It is stored
   * separately so that many XRs can share one `resources` list.
   */
  readonly override?: KubernetesObject;
  /** The identities of objects in `resources` that do not exist yet. */
  readonly absent?: ReadonlySet<string> | undefined;
  readonly findSchema: FindSchema;
  /**
   * Whether to keep the request's existing, cluster-supplied entry when nothing in the pool matches
   * a requirement.
   */
  readonly keepsGiven?: boolean;
  /** Whether a requirement without a match in the pool has none in the cluster either. */
  readonly isComplete?: boolean;
  /** Receives warnings about requirements. */
  readonly diagnostics: Diagnostics;
}

/**
 * Calls a function until its requirements are stable, as Crossplane does: at most six times,
 * stopping at a fatal result.
 * @param request initially has the step's declared requirements; mutated between calls
 * @throws RenderError pipeline-unstable, answer-invalid; any error from `call`
 */
export async function callUntilStable(
  call: Call,
  request: RunFunctionRequest,
  pool: Pool,
): Promise<RunFunctionResponse> {
  const givenResources = request.requiredResources;
  const givenSchemas = request.requiredSchemas;
  const kept: Partial<Given> = pool.keepsGiven ? { ...request } : {};
  let previous: Requirements | undefined;

  for (let iteration = 0; iteration <= MAX_ITERATIONS; iteration++) {
    const response = await call(request);
    const { requirements } = response;
    if (response.results.some(({ severity }) => severity === Severity.FATAL)) {
      return response;
    }
    if (sameRequirements(requirements, previous)) return response;

    const next = {
      requiredResources: {
        ...givenResources,
        ...findAll(requirements?.resources, pool, kept.requiredResources),
      },
      /* eslint-disable @typescript-eslint/no-deprecated -- functions still use extraResources */
      extraResources: findAll(
        requirements?.extraResources,
        pool,
        kept.extraResources,
      ),
      /* eslint-enable @typescript-eslint/no-deprecated */
      requiredSchemas: {
        ...givenSchemas,
        ...mapValues(requirements?.schemas ?? {}, (selector) =>
          schemaFor(selector, pool),
        ),
        ...kept.requiredSchemas,
      },
    };
    // Skip a second call with an identical request. A recorded request is already the final
    // iteration.
    const hasSameContext =
      pool.keepsGiven ?? isDeepStrictEqual(request.context, response.context);
    if (iteration === 0 && hasSameContext && alreadyGiven(request, next))
      return response;

    previous = requirements;
    Object.assign(request, next);
    if (response.context === undefined) delete request.context;
    else request.context = response.context;
  }
  throw new RenderError(
    "pipeline-unstable",
    `requirements didn't stabilize after the maximum number of iterations (${MAX_ITERATIONS})`,
  );
}

/** A resource or a schema that a function requires. */
export interface Requirement {
  readonly name: string;
  /** For a schema, the kind that it describes. */
  readonly schemaOf?: TypeMeta;
}

/**
 * Returns the resources and schemas that a response requires but the request lacks.
 * The cluster's data for them is unknown.
 * @param completed the request plus resources found in local files; a resource missing from those
 * files may still exist in the cluster
 */
export function unmetRequirements(
  request: RunFunctionRequest,
  { requirements }: RunFunctionResponse,
  completed = request,
): Requirement[] {
  const missing = <T>(
    given: object,
    required: Record<string, T> = {},
    found: Record<
      string,
      Partial<Pick<Resources, "items"> & Pick<Schema, "openapiV3">>
    > = {},
  ) =>
    Object.entries(required).filter(
      ([name]) =>
        !Object.hasOwn(given, name) &&
        !found[name]?.items?.length &&
        !found[name]?.openapiV3,
    );
  const resources = [
    ...missing(
      request.requiredResources,
      requirements?.resources,
      completed.requiredResources,
    ),
    /* eslint-disable @typescript-eslint/no-deprecated -- functions still use these fields */
    ...missing(
      request.extraResources,
      requirements?.extraResources,
      completed.extraResources,
    ),
    /* eslint-enable @typescript-eslint/no-deprecated */
  ];
  const schemas = missing(
    request.requiredSchemas,
    requirements?.schemas,
    completed.requiredSchemas,
  );
  return [
    ...resources.map(([name]) => ({ name })),
    ...schemas.map(([name, schemaOf]) => ({ name, schemaOf })),
  ];
}

/** Each kind has its own flag. */
export type RequirementKind = "resources" | "schemas";

export function requirementKind({ schemaOf }: Requirement): RequirementKind {
  return schemaOf === undefined ? "resources" : "schemas";
}

/** Names the flags that can supply the requirements. */
export function supplyingFlags(requirements: readonly Requirement[]): string {
  const flags = requirements.map((one) => `--required-${requirementKind(one)}`);
  return [...new Set(flags)].sort().join(" and ");
}

/**
 * The selectors of the resources that a response requires, with their names.
 * @throws RenderError answer-invalid
 */
export function selectorsOf({
  requirements,
}: Pick<RunFunctionResponse, "requirements">): [string, Selector][] {
  // eslint-disable-next-line @typescript-eslint/no-deprecated -- functions still use extraResources
  return [requirements?.resources, requirements?.extraResources].flatMap(
    (selectors = {}) => Object.entries(mapValues(selectors, parseSelector)),
  );
}

/** Returns the objects that match a selector, sorted by namespace and name. */
export function find(selector: Selector, pool: Pool): Resources {
  const { apiVersion } = selector;
  const isSimilar = (object: KubernetesObject) =>
    matchesLoosely(selector, object) &&
    pool.absent?.has(identityOf(object.object)) !== true;
  const stored = withKindAndName(selector, pool.resources).filter(isSimilar);
  const similar = pool.override
    ? upsert(stored, pool.override).filter(isSimilar)
    : stored;
  const found = similar
    .filter((object) => object.apiVersion === apiVersion)
    .filter((object) => matchesNamespace(selector, object))
    .toSorted((a, b) => compare(sortKey(a), sortKey(b)));
  if (found.length === 0)
    warnAboutNearMatch(selector, similar, pool.diagnostics);
  for (const object of found) warnAboutRounding(object, pool.diagnostics);
  return create(ResourcesSchema, {
    items: found.map(({ object }) => ({ resource: object })),
  });
}

/** Warns about an object that matches the selector except for its version or namespace. */
function warnAboutNearMatch(
  selector: Selector,
  similar: readonly KubernetesObject[],
  { warn }: Diagnostics,
): void {
  const { apiVersion, kind, match, namespace } = selector;
  const other = similar.find((object) => matchesNamespace(selector, object));
  const [elsewhere] = similar;
  if (other !== undefined) {
    warn({
      code: "requirement-unmatched",
      message: `${other.root.where}: the pipeline requires this ${kind} in version ${apiVersion}, and the file has it in ${other.apiVersion}: change its apiVersion`,
    });
  } else if (elsewhere !== undefined && match.kind === "name") {
    const nameOf = (text: string) =>
      text === "" ? "no namespace" : `the namespace ${quoted(text)}`;
    warn({
      code: "requirement-unmatched",
      message: `${elsewhere.root.where}: the pipeline requires this ${kind} in ${nameOf(namespace)}, and it is in ${nameOf(elsewhere.namespace)}: a cluster would not find it either`,
    });
  }
}

/** Warns about integers that functions see rounded, because the protocol has only 64-bit floats. */
export function warnAboutRounding(
  object: KubernetesObject,
  { warn }: Diagnostics,
): void {
  const numbers: string[] = [];
  withExactIntegers(object, (where, written) => {
    numbers.push(
      `${where}: functions see ${written} as ${BigInt(Number(written))}`,
    );
  });
  const [first] = numbers;
  if (first === undefined) return;
  const others = numbers.length === 1 ? "" : `, and ${numbers.length - 1} more`;
  warn({
    code: "integer-rounded",
    message: `${first}${others}, in a cluster too: use a string to keep every digit`,
  });
}

/** Returns the schema of a kind, or an empty message if there is none. */
export function schemaFor(selector: TypeMeta, { findSchema }: Pool): Schema {
  const openapiV3 = findSchema(selector);
  return create(SchemaSchema, openapiV3 === null ? {} : { openapiV3 });
}

const indexes = new WeakMap<
  Pool["resources"],
  Map<string, KubernetesObject[]>
>();

/** Uses an index, so that a lookup for each of many XRs does not scan a whole export. */
function withKindAndName(
  { kind, match }: Selector,
  resources: Pool["resources"],
): readonly KubernetesObject[] {
  let index = indexes.get(resources);
  if (index === undefined) {
    index = new Map([
      ...Map.groupBy(resources, (one) => one.kind),
      ...Map.groupBy(resources, (one) => `${one.kind}/${one.name}`),
    ]);
    indexes.set(resources, index);
  }
  return (
    index.get(match.kind === "name" ? `${kind}/${match.name}` : kind) ?? []
  );
}

/** Whether an object matches a selector, ignoring version and namespace. */
function matchesLoosely(
  { apiVersion, kind, match }: Selector,
  manifest: KubernetesObject,
): boolean {
  if (manifest.kind !== kind) return false;
  if (groupOf(manifest.apiVersion) !== groupOf(apiVersion)) return false;
  switch (match.kind) {
    case "all":
      return true;
    case "name":
      return manifest.name === match.name;
    case "labels":
      return [...match.labels].every(
        ([name, value]) => manifest.labels.get(name) === value,
      );
  }
}

/**
 * An empty selector namespace matches cluster-scoped objects when selecting by name, and any
 * namespace otherwise.
 */
function matchesNamespace(
  { namespace, match }: Selector,
  manifest: KubernetesObject,
): boolean {
  const isAnywhere = namespace === "" && match.kind !== "name";
  return isAnywhere || manifest.namespace === namespace;
}

function sortKey({ namespace, name }: KubernetesObject): string {
  return `${namespace}/${name}`;
}

function findAll(
  selectors: { [name: string]: ResourceSelector } | undefined,
  pool: Pool,
  kept: { [name: string]: Resources } = {},
): { [name: string]: Resources } {
  return mapValues(selectors ?? {}, (selector, name) => {
    const found = find(parseSelector(selector, name), pool);
    const isKept = found.items.length === 0 && Object.hasOwn(kept, name);
    return isKept ? (kept[name] ?? found) : found;
  });
}

function parseSelector(selector: ResourceSelector, name: string): Selector {
  const { apiVersion, kind, namespace = "", match } = selector;
  const unknown = [selector, match.case === "matchLabels" ? match.value : null];
  if (unknown.some((message) => (message?.$unknown?.length ?? 0) > 0)) {
    throw new RenderError(
      "answer-invalid",
      `the requirement ${quoted(name)} uses a selector that this version of render does not support`,
    );
  }
  switch (match.case) {
    case "matchName":
      return {
        apiVersion,
        kind,
        namespace,
        match: { kind: "name", name: match.value },
      };
    case "matchLabels": {
      const labels = new Map(Object.entries(match.value.labels));
      return { apiVersion, kind, namespace, match: { kind: "labels", labels } };
    }
    case undefined:
      return { apiVersion, kind, namespace, match: { kind: "all" } };
  }
}

function sameRequirements(
  a: Requirements | undefined,
  b: Requirements | undefined,
): boolean {
  if (a === undefined || b === undefined) return a === b;
  return equals(RequirementsSchema, a, b);
}

type Given = Pick<
  RunFunctionRequest,
  "requiredResources" | "extraResources" | "requiredSchemas"
>;

function alreadyGiven(request: Given, next: Given): boolean {
  return (
    sameEntries(request.requiredResources, next.requiredResources, sameItems) &&
    sameEntries(request.requiredSchemas, next.requiredSchemas, () => true) &&
    // eslint-disable-next-line @typescript-eslint/no-deprecated -- functions still use extraResources
    sameEntries(request.extraResources, next.extraResources, sameItems)
  );
}

function sameItems(a: Resources, b: Resources): boolean {
  return equals(ResourcesSchema, a, b);
}

function sameEntries<T>(
  a: { [name: string]: T },
  b: { [name: string]: T },
  same: (a: T, b: T) => boolean,
): boolean {
  const names = Object.keys(a);
  return (
    names.length === Object.keys(b).length &&
    names.every((name) => {
      const [left, right] = [a[name], b[name]];
      return left !== undefined && right !== undefined && same(left, right);
    })
  );
}

function mapValues<T, U>(
  object: { [name: string]: T },
  map: (value: T, name: string) => U,
): { [name: string]: U } {
  return Object.fromEntries(
    Object.entries(object).map(([name, value]) => [name, map(value, name)]),
  );
}
