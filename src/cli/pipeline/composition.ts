import type { JsonObject } from "@bufbuild/protobuf";

import { escaped, quoted } from "../../common/errors.js";
import type { Diagnostics } from "../common/diagnostics.js";
import { exportAdvice } from "../crossplane/observed.js";
import { candidateOf, mismatchOf } from "../crossplane/selection.js";
import type { FoundXr } from "../crossplane/xr/own-fields.js";
import { storedSchema } from "../crossplane/xr/definition.js";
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
} from "../files/objects/fields.js";
import {
  type KubernetesObject,
  namesOf,
  type TypeMeta,
} from "../files/objects/kubernetes-object.js";
import type { Pipeline } from "../files/objects/pipeline.js";
import { fileLabel } from "../files/stdin.js";
import type { XrContext } from "./read-xr.js";
import { warnAboutSteps } from "../crossplane/warnings/inputs.js";

/** One step of a Composition's pipeline. */
export interface Step {
  readonly name: string;
  /** A Function name, or a package reference, which contains a slash. */
  readonly functionName: string;
  readonly input: JsonObject | null;
  readonly credentials: readonly StepCredential[];
  /** The resources that the step declares up front, sent with its first request. */
  readonly requiredResources: ReadonlyMap<string, Selector>;
  readonly requiredSchemas: ReadonlyMap<string, TypeMeta>;
}

/** Maps a credential name to its Secret. */
export interface StepCredential {
  readonly name: string;
  readonly secretNamespace: string;
  readonly secretName: string;
  /** Whether the step runs without the credential if the Secret is missing. */
  readonly isOptional: boolean;
}

/** Selects required resources. */
export interface Selector {
  readonly apiVersion: string;
  readonly kind: string;
  /** An empty namespace matches any namespace, except when selecting by name. */
  readonly namespace: string;
  readonly match:
    | { readonly kind: "all" }
    | { readonly kind: "name"; readonly name: string }
    | { readonly kind: "labels"; readonly labels: ReadonlyMap<string, string> };
}

/** The API server accepts only package references with a digest. */
const PINNED_PACKAGE = /^[^/@]+\/[^@]+@[a-z0-9]+:[a-f0-9]+$/u;

/**
 * The requirement name under which Crossplane passes the watched resource to each WatchOperation
 * step.
 */
const WATCHED_RESOURCE = "ops.crossplane.io/watched-resource";

/**
 * Selects an XR's Composition from a file: the only object, or the only Composition that
 * Crossplane would use for the XR.
 * @throws FileError file-invalid
 */
export function chooseComposition(
  objects: readonly KubernetesObject[],
  location: string,
  found: FoundXr,
): KubernetesObject {
  const { xr } = found;
  const [only] = objects;
  if (only !== undefined && objects.length === 1) return only;
  const compositions = objects.filter(({ kind }) => kind === "Composition");
  if (compositions.length === 0) {
    const got = only === undefined ? "nothing" : namesOf(objects);
    throw new FileError(
      "file-invalid",
      `${fileLabel(location)}: expected a Composition, got ${got}`,
    );
  }
  const serving = compositions.filter((each) => serves(each, found));
  const inVersion = serving.filter(
    (each) => candidateOf(each).type.apiVersion === xr.apiVersion,
  );
  const matching = inVersion.length > 0 ? inVersion : serving;
  const [chosen] = matching;
  if (chosen !== undefined && matching.length === 1) return chosen;
  const listed = matching.length === 0 ? compositions : matching;
  throw new FileError(
    "file-invalid",
    `${fileLabel(location)}: ${matching.length === 0 ? "no" : "more than one"} Composition matches ${escaped(`${xr.kind} ${xr.name}`)}, of ${namesOf(listed)}: choose one by compositionRef.name in its spec.crossplane, or leave one in the file`,
  );
}

/** Whether Crossplane uses a Composition for an XR, in whichever version the XR was exported. */
export function serves(composition: KubernetesObject, found: FoundXr): boolean {
  return mismatchOf(candidateOf(composition), found.xr.object, found) === null;
}

/**
 * Checks that a Composition matches the XR, warns about its steps, and returns them.
 * @throws FileError file-invalid
 */
export function readPipeline(
  composition: KubernetesObject,
  found: FoundXr,
  { definition, pool: { diagnostics } }: XrContext,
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
  checkSelection(composition, found, diagnostics);
  const spec = path(root, "spec");
  const steps = readSteps(spec);
  warnAboutSteps(
    spec,
    definition && storedSchema(found.xr, definition),
    diagnostics,
  );
  return steps;
}

/**
 * Returns the steps of an Operation, or of the template in a CronOperation or WatchOperation.
 * @param watched the resource that triggered a WatchOperation, or null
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

/** Returns the steps of a spec that has `mode` and `pipeline`. */
export function readSteps(spec: Field): Step[] {
  const mode = member(spec, "mode");
  const pipeline = member(spec, "pipeline");
  const resources = member(spec, "resources");
  // Crossplane 1 defaulted to mode Resources.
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
  const duplicate = names.find((name, i) => names.indexOf(name) !== i);
  if (duplicate !== undefined) {
    throw invalid(pipeline, `two steps are named ${quoted(duplicate)}`);
  }
  return steps;
}

function checkSelection(
  composition: KubernetesObject,
  found: FoundXr,
  { warn }: Diagnostics,
): void {
  const { xr } = found;
  const candidate = candidateOf(composition);
  const mismatch = mismatchOf(candidate, xr.object, found);
  for (const name of ["apiVersion", "kind"] as const) {
    const field = path(composition.root, "spec", "compositeTypeRef", name);
    const want = text(field);
    if (want === xr[name]) continue;
    const advice =
      mismatch?.kind === "type" ? "" : `: ${exportAdvice(xr.kind, want)}`;
    throw invalid(
      field,
      `the Composition is for ${quoted(want)}, but the composite resource is ${quoted(xr[name])}${advice}`,
    );
  }
  if (mismatch?.kind === "label") {
    const own = found.isLegacy ? ["spec"] : ["spec", "crossplane"];
    throw invalid(
      path(xr.root, ...own, "compositionSelector", "matchLabels"),
      `the Composition has no label ${quoted(mismatch.name)} with the value ${quoted(mismatch.value)}`,
    );
  }
  if (mismatch?.kind === "reference")
    warn({
      code: "composition-mismatch",
      message: `a cluster would use the Composition ${quoted(mismatch.name)} for this XR, not ${quoted(composition.name)}`,
    });
}

function readStep(step: Field): Step {
  const schemas = path(step, "requirements", "requiredSchemas");
  return {
    name: text(member(step, "step")),
    functionName: readFunctionName(step),
    input: optionalObject(member(step, "input")),
    credentials: list(member(step, "credentials")).flatMap(readCredential),
    requiredResources: readRequiredResources(step),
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

/** @throws FileError file-invalid */
export function readRequiredResources(step: Field): Step["requiredResources"] {
  const required = path(step, "requirements", "requiredResources");
  return new Map(list(required).map(readRequirement));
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
