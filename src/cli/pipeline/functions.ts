/** Decides where each function of a pipeline runs. */
import { guestfnHint } from "../../admission/index.js";
import { listed, quoted } from "../../common/errors.js";
import type { Print } from "../common/exit-code.js";
import type { Pair } from "../common/options.js";
import { FileError } from "../files/error.js";
import { optionalText, path } from "../files/objects/fields.js";
import {
  type KubernetesObject,
  namesOf,
} from "../files/objects/kubernetes-object.js";
import { packageName } from "../files/objects/package-name.js";
import { isWasmInput } from "../files/objects/steps.js";
import type { Step } from "./composition.js";

const RUNTIME = "render.crossplane.io/runtime";
const TARGET = "render.crossplane.io/runtime-development-target";
const DEFAULT_TARGET = "localhost:9443";

export type Route =
  /** function-wasm, running in this process. */
  | { readonly kind: "local" }
  /**
   * Another function that was converted to a module, identified by its name in `--function-module`.
   */
  | { readonly kind: "module"; readonly name: string }
  /** A running server, as a gRPC target. */
  | { readonly kind: "remote"; readonly target: string }
  | { readonly kind: "unavailable"; readonly reason: string };

export interface FunctionsFile {
  /** A file or directory. */
  readonly location: string;
  readonly manifests: readonly KubernetesObject[];
}

/** A value of `--target`. */
export interface Target {
  /** Null for every function that no other flag names. */
  readonly name: string | null;
  readonly address: string;
}

export interface RouteOptions {
  readonly functions: FunctionsFile | null;
  readonly target?: readonly Target[] | undefined;
  readonly functionModule?: readonly Pair[] | undefined;
}

/**
 * @param annotations override those of every Function
 * @throws FileError file-invalid when an object is not a Function
 */
export function functionsFile(
  objects: readonly KubernetesObject[],
  location: string,
  annotations: readonly Pair[] = [],
): FunctionsFile {
  const manifests = objects.map((object) => {
    const { apiVersion, kind, root } = object;
    if (
      kind !== "Function" ||
      !/^pkg\.crossplane\.io\/v1(beta1)?$/.test(apiVersion)
    )
      throw new FileError(
        "file-invalid",
        `${root.where}: expected a pkg.crossplane.io/v1 Function, got ${apiVersion} ${kind}`,
      );
    return {
      ...object,
      annotations: new Map([...object.annotations, ...annotations]),
    };
  });
  return { location, manifests };
}

/**
 * Returns the route of each function that the steps call.
 * @throws FileError file-invalid
 */
export function findRoutes(
  steps: readonly Step[],
  options: RouteOptions,
  print: Print,
): ReadonlyMap<string, Route> {
  const routes = new Map<string, Route>();
  for (const { functionName: name } of steps) {
    const own = steps.filter((step) => step.functionName === name);
    if (!routes.has(name)) routes.set(name, routeOf(name, own, options, print));
  }
  return routes;
}

/** @throws FileError file-invalid when a `--function-module` would have no effect */
export function checkFunctionModules(
  steps: readonly Step[],
  modules: readonly Pair[] = [],
): void {
  const refuse = (problem: string) =>
    new FileError("file-invalid", `--function-module: ${problem}`);
  for (const [index, [name]] of modules.entries()) {
    if (modules.findIndex(([other]) => other === name) < index)
      throw refuse(`${quoted(name)} is given twice`);
    if (requireSteps("--function-module", name, steps).some(hasWasmInput))
      throw refuse(
        `${quoted(name)} is function-wasm, whose steps name their modules in their Input; expected another function`,
      );
  }
}

/** @throws FileError file-invalid when a `--target` that names a function would have no effect */
export function checkTargets(
  steps: readonly Step[],
  { functionModule = [], target = [] }: Omit<RouteOptions, "functions">,
): void {
  for (const { name } of target) {
    if (name === null) continue;
    requireSteps("--target", name, steps);
    if (functionModule.some(([other]) => other === name))
      throw new FileError(
        "file-invalid",
        `--target: ${quoted(name)} is in --function-module too, expected one`,
      );
  }
}

/**
 * Returns the steps that call the function that a flag names.
 * @throws FileError file-invalid if there are none
 */
export function requireSteps(
  flag: string,
  name: string,
  steps: readonly Step[],
): Step[] {
  const own = steps.filter((step) => matchesFunction(name, step.functionName));
  if (own.length > 0) return own;
  throw new FileError(
    "file-invalid",
    `${flag}: no step calls the function ${quoted(name)}, expected ${listed(steps.map((step) => quoted(step.functionName)))}`,
  );
}

/** A hint for error messages on how to run a function without a server. */
export function functionModuleHint(name: string): string {
  return `run its converted module with --function-module ${quoted(`${name}=<file or OCI reference>`, 1_000)}`;
}

function routeOf(
  name: string,
  steps: readonly Step[],
  { functions, functionModule = [], target: targets = [] }: RouteOptions,
  print: Print,
): Route {
  const module = functionModule.find(([given]) => matchesFunction(given, name));
  if (module !== undefined) return { kind: "module", name: module[0] };
  const own = targets.findLast(
    (one) => one.name !== null && matchesFunction(one.name, name),
  );
  if (own !== undefined) return { kind: "remote", target: own.address };
  const target = targets.findLast((one) => one.name === null)?.address;
  const isLocal = steps.some(hasWasmInput);
  const unavailable = (problem: string): Route => {
    const hints = steps.map(({ input }) => guestfnHint(input ?? {}));
    const hint = hints.find((one) => one !== null);
    const others = `or skip it with --skip-function ${quoted(name, 1_000)}, or ${functionModuleHint(name)}`;
    return { kind: "unavailable", reason: `${problem}; ${hint ?? others}` };
  };
  if (functions === null) {
    if (target !== undefined) return { kind: "remote", target };
    if (isLocal) return { kind: "local" };
    return unavailable(
      `the pipeline names the function ${quoted(name)}, which is not function-wasm: specify where it runs, in a Functions file or with --target`,
    );
  }
  const found = findFunctions(functions.manifests, name);
  const [manifest] = found;
  if (manifest === undefined || found.length > 1) {
    const problem = lookupProblem(name, found, functions);
    if (found.length > 1 || target !== undefined)
      throw new FileError("file-invalid", problem);
    if (!isLocal) return unavailable(`${problem}: add it`);
    print(`${problem}; its steps run in this process`);
    return { kind: "local" };
  }
  if (target !== undefined) return { kind: "remote", target };
  const runtime = manifest.annotations.get(RUNTIME) ?? "Docker";
  if (runtime === "Development")
    return { kind: "remote", target: annotatedTarget(manifest) };
  if (isLocal && runtime === "Docker") return { kind: "local" };
  return unavailable(
    `${manifest.root.where}: the function ${quoted(manifest.name)} has the render runtime ${quoted(runtime)}, but render starts no containers: start the function and set the annotation ${RUNTIME} to Development, or use --target`,
  );
}

function hasWasmInput({ input }: Step): boolean {
  return isWasmInput(input ?? undefined);
}

/**
 * Whether a name from the command line matches a step's function. A package matches in any version.
 */
export function matchesFunction(given: string, functionName: string): boolean {
  return given === functionName || given === packageName(functionName);
}

function lookupProblem(
  name: string,
  found: readonly KubernetesObject[],
  { location, manifests }: FunctionsFile,
): string {
  const others =
    found.length > 0 || manifests.length === 0
      ? ""
      : `, but ${namesOf(manifests)}`;
  return `the pipeline names the function ${quoted(name)}, and ${quoted(location, 4096)} holds ${found.length === 0 ? "none" : "more than one"} of that ${name.includes("/") ? "package" : "name"}${others}`;
}

export function findFunctions(
  manifests: readonly KubernetesObject[],
  name: string,
): readonly KubernetesObject[] {
  if (!name.includes("/"))
    return manifests.filter((manifest) => manifest.name === name);
  const referenceOf = ({ root }: KubernetesObject) =>
    optionalText(path(root, "spec", "package"));
  const exact = manifests.filter((manifest) => referenceOf(manifest) === name);
  if (exact.length > 0) return exact;
  // Fall back to any version of the package, because render does not run the packaged image.
  return manifests.filter(
    (manifest) => packageName(referenceOf(manifest)) === packageName(name),
  );
}

/**
 * Reads `host:port` or `dns:///host:port`; `null` when it is neither.
 */
export function parseTarget(text: string): string | null {
  const hostAndPort = text.replace(/^dns:\/\/\//, "");
  const match =
    /^(?:\[[0-9A-Fa-f:.]+\]|[A-Za-z0-9._-]+):(?<port>[0-9]{1,5})$/.exec(
      hostAndPort,
    );
  const port = Number(match?.groups?.["port"] ?? 0);
  return port >= 1 && port <= 65_535 ? `dns:///${hostAndPort}` : null;
}

function annotatedTarget({
  name,
  annotations,
  root,
}: KubernetesObject): string {
  const text = annotations.get(TARGET) ?? DEFAULT_TARGET;
  const target = parseTarget(text);
  if (target === null) {
    throw new FileError(
      "file-invalid",
      `${root.where}: the annotation ${TARGET} of the function ${quoted(name)} is ${quoted(text)}, expected host:port or dns:///host:port`,
    );
  }
  return target;
}
