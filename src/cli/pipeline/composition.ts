import type { JsonObject } from "@bufbuild/protobuf";

import { escaped, quoted } from "../../common/errors.js";
import { FileError } from "../files/error.js";
import {
  type Field,
  list,
  member,
  optionalObject,
  optionalText,
  path,
  text,
  texts,
} from "../files/fields.js";
import { type KubernetesObject, namesOf } from "../files/kubernetes-object.js";
import type { Pipeline } from "../files/pipeline.js";
import type { SchemaSelector } from "./schemas.js";

/** One step of a Composition's pipeline. */
export interface Step {
  readonly name: string;
  /** The name of a Function, or the reference of its package, which has a slash. */
  readonly functionName: string;
  readonly input: JsonObject | null;
  readonly credentials: readonly StepCredential[];
  /** What the step is given without asking. */
  readonly requiredResources: ReadonlyMap<string, Selector>;
  readonly requiredSchemas: ReadonlyMap<string, SchemaSelector>;
}

/** The Secret behind a name that the function knows. */
export interface StepCredential {
  readonly name: string;
  readonly secretNamespace: string;
  readonly secretName: string;
  /** Whether the step does without it when there is no such Secret. */
  readonly isOptional: boolean;
}

/** Which objects are meant. */
export interface Selector {
  readonly apiVersion: string;
  readonly kind: string;
  /** Empty = any. */
  readonly namespace: string;
  readonly match:
    | { readonly kind: "all" }
    | { readonly kind: "name"; readonly name: string }
    | { readonly kind: "labels"; readonly labels: ReadonlyMap<string, string> };
}

/** The API server takes no others. */
const PINNED_PACKAGE = /^[^/@]+\/[^@]+@[a-z0-9]+:[a-f0-9]+$/u;

/** By this name Crossplane gives each step of a WatchOperation what it watches. */
const WATCHED_RESOURCE = "ops.crossplane.io/watched-resource";

/**
 * The Composition that a composite resource gets, of the objects in a file: the only one, or the only one for
 * its kind, reference and labels.
 * @throws FileError file-invalid
 */
export function chooseComposition(
  objects: readonly KubernetesObject[],
  location: string,
  xr: KubernetesObject,
): KubernetesObject {
  const [only] = objects;
  if (only !== undefined && objects.length === 1) return only;
  const compositions = objects.filter(({ kind }) => kind === "Composition");
  if (compositions.length === 0) {
    const found = only === undefined ? "nothing" : namesOf(objects);
    throw new FileError(
      "file-invalid",
      `${escaped(location, 4096)}: expected a Composition, got ${found}`,
    );
  }
  const fitting = compositions.filter((each) => fits(each, xr));
  const [chosen] = fitting;
  if (chosen !== undefined && fitting.length === 1) return chosen;
  const found = fitting.length === 0 ? compositions : fitting;
  throw new FileError(
    "file-invalid",
    `${escaped(location, 4096)}: ${fitting.length === 0 ? "no" : "more than one"} Composition fits ${escaped(`${xr.kind} ${xr.name}`)}, of ${namesOf(found)}: choose one by compositionRef.name in its spec.crossplane, or leave one in the file`,
  );
}

/** Whether a composite resource may get a Composition: by its kind, reference and labels. */
export function fits(
  composition: KubernetesObject,
  xr: KubernetesObject,
): boolean {
  const wanted = [["spec", "crossplane"], ["spec"]].map((names) =>
    optionalText(path(xr.root, ...names, "compositionRef", "name")),
  );
  if (!wanted.every((name) => name === "" || name === composition.name))
    return false;
  try {
    checkType(path(composition.root, "spec", "compositeTypeRef"), xr);
    checkLabels(composition, xr);
    return true;
  } catch (thrown) {
    if (thrown instanceof FileError) return false;
    throw thrown;
  }
}

/**
 * The pipeline of a Composition that fits the composite resource.
 * @throws FileError file-invalid
 */
export function readPipeline(
  composition: KubernetesObject,
  xr: KubernetesObject,
): Step[] {
  const { root } = composition;
  if (
    composition.apiVersion !== "apiextensions.crossplane.io/v1" ||
    composition.kind !== "Composition"
  ) {
    throw invalid(
      root,
      `expected an apiextensions.crossplane.io/v1 Composition, got ${composition.apiVersion} ${composition.kind}`,
    );
  }
  checkType(path(root, "spec", "compositeTypeRef"), xr);
  checkLabels(composition, xr);

  return readSteps(path(root, "spec"));
}

/**
 * The steps of an Operation, or of those that a CronOperation or WatchOperation makes.
 * @param watched what a WatchOperation has seen change; null = nothing
 * @throws FileError file-invalid
 */
export function readOperation(
  pipeline: Pipeline,
  watched: KubernetesObject | null,
): Step[] {
  const steps = readSteps(pipeline.spec);
  if (watched === null) return steps;
  const { name, namespace } = watched;
  const selector: Selector = {
    apiVersion: watched.apiVersion,
    kind: watched.kind,
    namespace,
    match: { kind: "name", name },
  };
  return steps.map((step) => ({
    ...step,
    requiredResources: new Map([
      ...step.requiredResources,
      [WATCHED_RESOURCE, selector],
    ]),
  }));
}

/** The steps of an object whose `mode` and `pipeline` are in this field. */
export function readSteps(spec: Field): Step[] {
  const mode = member(spec, "mode");
  const pipeline = member(spec, "pipeline");
  const resources = member(spec, "resources");
  // Crossplane 1 had it where nothing was said.
  const isImplied = (mode.value ?? pipeline.value) === undefined;
  if (
    mode.value === "Resources" ||
    (isImplied && resources.value !== undefined)
  ) {
    throw invalid(
      mode,
      "Crossplane 2 has no mode Resources, and only mode Pipeline can be rendered: convert the Composition with `crossplane beta convert pipeline-composition` of Crossplane 1.20",
    );
  }
  if (mode.value !== undefined && mode.value !== "Pipeline") {
    throw invalid(mode, "only mode Pipeline can be rendered");
  }
  const steps = list(pipeline).map(readStep);
  if (steps.length === 0) throw invalid(pipeline, "expected at least one step");
  const names = steps.map((step) => step.name);
  const twice = names.find((name, i) => names.indexOf(name) !== i);
  if (twice !== undefined) {
    throw invalid(pipeline, `two steps are named ${quoted(twice)}`);
  }
  return steps;
}

function checkType(reference: Field, xr: KubernetesObject): void {
  for (const name of ["apiVersion", "kind"] as const) {
    const field = member(reference, name);
    const want = text(field);
    if (want !== xr[name]) {
      throw invalid(
        field,
        `the Composition is for ${quoted(want)}, but the composite resource is ${quoted(xr[name])}`,
      );
    }
  }
}

/** A composite resource may say which labels its Composition must have. */
function checkLabels(
  composition: KubernetesObject,
  xr: KubernetesObject,
): void {
  for (const names of [["spec", "crossplane"], ["spec"]]) {
    const selector = path(xr.root, ...names, "compositionSelector");
    for (const [name, want] of texts(member(selector, "matchLabels"))) {
      if (composition.labels.get(name) === want) continue;
      throw invalid(
        member(selector, "matchLabels"),
        `the Composition has no label ${quoted(name)} with the value ${quoted(want)}`,
      );
    }
  }
}

function readStep(step: Field): Step {
  const required = path(step, "requirements", "requiredResources");
  const schemas = path(step, "requirements", "requiredSchemas");
  return {
    name: text(member(step, "step")),
    functionName: readFunctionName(step),
    input: optionalObject(member(step, "input")),
    credentials: list(member(step, "credentials")).flatMap(readCredential),
    requiredResources: new Map(list(required).map(readRequirement)),
    requiredSchemas: new Map(
      list(schemas).map((schema) => [
        text(member(schema, "requirementName")),
        {
          apiVersion: optionalText(member(schema, "apiVersion")),
          kind: optionalText(member(schema, "kind")),
        },
      ]),
    ),
  };
}

function readFunctionName(step: Field): string {
  const functionRef = member(step, "functionRef");
  const reference = member(step, "function");
  const name = optionalText(reference);
  if (name === "") return text(member(functionRef, "name"));
  if (optionalObject(functionRef) !== null) {
    throw invalid(
      step,
      "functionRef and function are both set, expected one of them",
    );
  }
  if (PINNED_PACKAGE.test(name)) return name;
  throw invalid(
    reference,
    `expected a package with its digest, as registry.example.org/function@sha256:…, got ${quoted(name)}${name.includes("/") ? "" : ": write the name of a Function as functionRef.name"}`,
  );
}

function readCredential(credential: Field): StepCredential[] {
  const source = member(credential, "source");
  if (source.value === "None") return [];
  if (source.value !== "Secret") {
    throw invalid(source, "expected Secret or None");
  }
  const secret = member(credential, "secretRef");
  return [
    {
      name: text(member(credential, "name")),
      secretNamespace: text(member(secret, "namespace")),
      secretName: text(member(secret, "name")),
      isOptional: member(credential, "resolvePolicy").value === "Optional",
    },
  ];
}

function readRequirement(requirement: Field): [string, Selector] {
  const name = optionalText(member(requirement, "name"));
  const labels = member(requirement, "matchLabels");
  let match: Selector["match"] = { kind: "all" };
  if (name !== "") match = { kind: "name", name };
  else if (optionalObject(labels) !== null) {
    match = { kind: "labels", labels: texts(labels) };
  }
  const selector = {
    apiVersion: text(member(requirement, "apiVersion")),
    kind: text(member(requirement, "kind")),
    namespace: optionalText(member(requirement, "namespace")),
    match,
  };
  return [text(member(requirement, "requirementName")), selector];
}

function invalid(field: Field, problem: string): FileError {
  return new FileError("file-invalid", `${field.where}: ${problem}`);
}
