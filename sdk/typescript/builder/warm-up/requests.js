/** Reads the warm-up request, and derives the other requests that check it. They are RunFunctionRequests in JSON. */
import { lineAt, readText } from "../project.js";

/** @typedef {Record<string, any>} Request */
/** @typedef {{ path: string[], value: string | number | boolean }} Scalar */

export const WARM_UP_FILE = "warmup.json";
const MAX_BYTES = 2 ** 20;
/** Each takes four calls. */
const MAX_SINGLE_CHANGES = 24;
/** Each takes two calls. */
const MAX_REMOVALS = 100;
const COMPOSITE = ["observed", "composite", "resource"];
/** The fields of a resource that Crossplane or the API server sets. A legacy XR has Crossplane's directly in its spec. */
const OWNED = [
  /^spec\.(?:crossplane|claimRef|resourceRefs|environmentConfigRefs)\./,
  /^spec\.composition(?:Revision)?(?:Ref|Selector|UpdatePolicy)\./,
  /^metadata\.(?:uid|resourceVersion|generation|creationTimestamp)\./,
  /^metadata\.(?:managedFields|finalizers|ownerReferences)\./,
  /^metadata\.\w+\.(?:crossplane\.io\/(?:claim|composit)|kubectl\.)/,
  /^status\.(?:crossplane|conditions|connectionDetails|claimConditionTypes)\./,
];

/**
 * @returns {Request} as the runtime sends it
 * @throws {Error} if the file is not a JSON object of the permitted size
 */
export function readRequest() {
  /** @param {string} found */
  const invalid = (found) =>
    new Error(
      `${WARM_UP_FILE}: expected a RunFunctionRequest in JSON, of at most 1 MiB, got ${found}`,
    );
  const text = readText(WARM_UP_FILE);
  if (text.trim() === "") throw invalid("an empty or unreadable file");
  let request;
  try {
    request = JSON.parse(text);
  } catch (error) {
    // The parser's message may quote the file.
    const position = / at position (\d+)/.exec(String(error))?.[1];
    const line = position && ` in line ${lineAt(text, Number(position))}`;
    throw invalid(`invalid JSON${line ?? ""}`);
  }
  const compact = JSON.stringify(request);
  if (!compact.startsWith("{")) throw invalid("no object");
  const size = Buffer.byteLength(compact);
  if (size > MAX_BYTES) throw invalid(`${size} bytes`);
  // `input` is the step's config, or a whole Input.
  const { input } = request;
  const isWhole = String(input?.apiVersion).startsWith(
    "wasm.fn.crossplane.io/",
  );
  const config = isWhole ? input.config : input;
  // Protobuf's JSON accepts both forms of a name.
  const fields = Object.entries(request).map(([name, value]) => [
    name.replace(/_(\w)/g, (_, letter) => letter.toUpperCase()),
    value,
  ]);
  return {
    ...Object.fromEntries(fields),
    input: config === undefined ? {} : { config },
  };
}

/**
 * A function usually refuses a request in which everything differs, so most of these change one value.
 *
 * @param {Request} request
 * @returns {[description: string, request: Request][]}
 */
export function probesFor(request) {
  const groups = [
    scalarsAt(request, ["input"]),
    scalarsAt(request, [...COMPOSITE, "spec"]),
    scalarsAt(request, [...COMPOSITE, "metadata"]),
    otherScalars(request),
  ];
  const usersGroups = groups.map((group) =>
    group.filter(({ path }) => !isOwned(path)),
  );
  // The groups take turns, so that a large one does not use up the limit.
  const singles = Array.from({ length: MAX_SINGLE_CHANGES })
    .flatMap((_, index) => usersGroups.flatMap((group) => group[index] ?? []))
    .slice(0, MAX_SINGLE_CHANGES);
  /** @type {Map<string, Request>} */
  const probes = new Map([["the same request", request]]);
  for (const scalar of singles) {
    const field = scalar.path.join(".");
    probes.set(`a request with another ${field}`, changed(request, [scalar]));
    // The function may have merged the value into its defaults.
    probes.set(`a request without ${field}`, without(request, scalar.path));
  }
  for (const path of outermostKeys(request))
    probes.set(`a request without ${path.join(".")}`, without(request, path));
  const owned = groups.flat().filter(({ path }) => isOwned(path));
  if (owned.length > 0)
    probes.set("a request with other system fields", changed(request, owned));
  probes.set("a request with other values", changed(request, groups.flat()));
  probes.set("a request with another config", {
    ...request,
    input: { config: { probe: "a value" } },
  });
  const minimal = structuredClone({
    observed: { composite: request["observed"]?.composite },
    input: request["input"],
  });
  Object.assign(valueAt(minimal, COMPOSITE) ?? {}, { spec: {} });
  probes.set("an XR with an empty spec", minimal);
  return [...probes];
}

/**
 * @param {string[]} path
 * @returns {boolean}
 */
function isOwned(path) {
  if (path[0] === "input") return false;
  const field = path.slice(path.indexOf("resource") + 1).join(".");
  return OWNED.some((pattern) => pattern.test(`${field}.`));
}

/**
 * @param {Request} request
 * @returns {string[][]} the paths of the user's keys in the spec and the config, level by level
 */
function outermostKeys(request) {
  const roots = [
    [...COMPOSITE, "spec"],
    ["input", "config"],
  ];
  const paths = [...roots];
  for (const path of paths) {
    const value = valueAt(request, path);
    if (value?.constructor !== Object) continue;
    for (const key of Object.keys(value))
      if (!isOwned([...path, key])) paths.push([...path, key]);
  }
  return paths.slice(roots.length, roots.length + MAX_REMOVALS);
}

/**
 * @param {Request} request
 * @returns {Scalar[]} those of the XR's status, the context and the other resources
 */
function otherScalars(request) {
  const isInComposite = (/** @type {string[]} */ path) =>
    COMPOSITE.every((key, index) => path[index] === key);
  return [
    ...scalarsAt(request, [...COMPOSITE, "status"]),
    ...scalarsAt(request, []).filter(
      ({ path }) =>
        path[0] === "context" ||
        (path[0] !== "input" &&
          path.includes("resource") &&
          !isInComposite(path)),
    ),
  ];
}

/**
 * @param {Request} request
 * @param {string[]} path
 * @returns {Scalar[]}
 */
function scalarsAt(request, path) {
  const value = valueAt(request, path);
  if (value === undefined || value === null) return [];
  if (typeof value !== "object") return [{ path, value }];
  return Object.keys(value).flatMap((key) =>
    scalarsAt(request, [...path, key]),
  );
}

/**
 * @param {Request} request
 * @param {Scalar[]} scalars
 * @returns {Request} a copy
 */
function changed(request, scalars) {
  const copy = structuredClone(request);
  for (const { path, value } of scalars)
    valueAt(copy, path.slice(0, -1))[path.at(-1) ?? ""] = similar(value);
  return copy;
}

/**
 * @param {Request} request
 * @param {string[]} path
 * @returns {Request} a copy
 */
function without(request, path) {
  const copy = structuredClone(request);
  const parent = valueAt(copy, path.slice(0, -1));
  const key = path.at(-1) ?? "";
  if (Array.isArray(parent)) parent.splice(Number(key), 1);
  else Reflect.deleteProperty(parent, key);
  return copy;
}

/**
 * @param {Scalar["value"]} value
 * @returns {Scalar["value"]} another value that is likely to be valid too
 */
function similar(value) {
  if (typeof value === "boolean") return !value;
  if (typeof value === "number") return value + 1;
  if (/\d/.test(value))
    return value.replace(/\d/, (digit) => (digit === "1" ? "2" : "1"));
  return value.slice(0, -1) + (value.endsWith("a") ? "b" : "a");
}

/**
 * @param {Request} request
 * @param {string[]} path
 * @returns {any}
 */
function valueAt(request, path) {
  return path.reduce((parent, key) => parent?.[key], request);
}
