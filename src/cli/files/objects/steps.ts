import type { JsonObject, JsonValue } from "@bufbuild/protobuf";

import {
  type Field,
  list,
  member,
  objectOrEmpty,
  optionalObject,
  optionalText,
  path,
  textOrEmpty,
} from "./fields.js";
import type { TypeMeta } from "./kubernetes-object.js";
import { unpackLists } from "./lists.js";
import { packageName } from "./package-name.js";
import { findPipeline, type Pipeline } from "./pipeline.js";
import type { Recording } from "../requests/recorded-requests.js";
import type { YamlDocument } from "../yaml/yaml.js";
import type { SkipCounter } from "../directories/skipped.js";

/** An Input to check, and where it was found. */
export interface FoundInput {
  /** The path as given on the command line. */
  readonly file: string;
  /** Zero-based index among the file's non-empty documents. */
  readonly document: number;
  /** The pipeline step that has this Input, or null for a standalone Input. */
  readonly step: PipelineStep | null;
  /** `metadata.name` of the Input, "" when it has none. */
  readonly name: string;
  /** Null if the step has no input. */
  readonly input: JsonObject | null;
  /** The parsed object used to look up line numbers: the Input, or the step if it has no input. */
  readonly written: JsonObject;
  /** The request from `--requests` to check the Input with. */
  readonly recorded?: Recording;
}

/** One step of a Composition or Operation. */
export interface PipelineStep {
  /** The kind of the object that has the step, such as `Composition`. */
  readonly kind: string;
  /** The name of the object that has the step, or "" if unset. */
  readonly composition: string;
  /**
   * The Composition's `compositeTypeRef`; its strings may be empty. Null for an Operation, which
   * has no XR.
   */
  readonly compositeType: TypeMeta | null;
  /** "" if unset. */
  readonly name: string;
  /** Zero-based. */
  readonly index: number;
  /** Names of the credentials that the step passes to its function. */
  readonly credentials: ReadonlySet<string>;
  /** The parsed step. */
  readonly written: JsonObject;
  /** The step's location, for error messages. */
  readonly where: string;
}

/**
 * A document or List item that has a pipeline or is a standalone Input of this function's API
 * group.
 */
export interface InputContainer {
  readonly location: Pick<FoundInput, "file" | "document">;
  readonly object: Field;
  /** Null for a standalone Input. */
  readonly pipeline: Pipeline | null;
}

/** Selects the steps to check. Standalone Inputs are always checked. */
export interface StepSelector {
  /** Selects the steps that call one of these functions, regardless of their input. */
  readonly functionNames: ReadonlySet<string>;
  /**
   * Also selects the steps whose input is in this function's API group, regardless of their
   * function.
   */
  readonly byInput: boolean;
}

/**
 * Finds the pipelines and standalone Inputs in a file's documents, including inside Lists.
 * @param skipped counts all other documents
 */
export function findContainers(
  file: string,
  documents: readonly YamlDocument[],
  skipped: SkipCounter,
): InputContainer[] {
  return documents.flatMap((root, document) =>
    unpackLists([root]).flatMap((object): InputContainer[] => {
      const type = typeOf(object);
      const pipeline = findPipeline(object, type);
      if (pipeline !== null || isWasmInput(object.value))
        return [{ location: { file, document }, object, pipeline }];
      skipped.document(type);
      return [];
    }),
  );
}

/**
 * The default selection: steps with an Input in this function's API group, and all other steps that
 * call the same function. The Input of those other steps must be misspelled or missing.
 */
export function selectByInput(
  containers: readonly InputContainer[],
): StepSelector {
  const functionNames = new Set<string>();
  for (const { pipeline } of containers) {
    const { pipeline: steps } = objectOrEmpty(pipeline?.spec.value);
    // A pipeline that is not a list is refused later, when its steps are read.
    for (const step of Array.isArray(steps) ? steps : []) {
      const name = functionOf(step);
      if (name !== "" && isWasmInput(objectOrEmpty(step)["input"]))
        functionNames.add(name);
    }
  }
  return { functionNames, byInput: true };
}

/**
 * Returns the Inputs to check in a container.
 * @param skipped counts the steps that are not selected
 * @throws FileError file-invalid if the pipeline is malformed
 */
export function findInputs(
  container: InputContainer,
  selector: StepSelector,
  skipped: SkipCounter,
): FoundInput[] {
  const { location, object, pipeline } = container;
  if (pipeline !== null) return stepsOf(container, pipeline, selector, skipped);
  const input = objectOrEmpty(object.value);
  const name = nameOf(object);
  return [{ ...location, step: null, name, input, written: input }];
}

const INPUT_GROUP = "wasm.fn.crossplane.io";

function stepsOf(
  { location, object }: InputContainer,
  { spec, isOperation }: Pipeline,
  selector: StepSelector,
  skipped: SkipCounter,
): FoundInput[] {
  const { kind } = typeOf(object);
  const mode = member(spec, "mode").value ?? "Pipeline";
  if (mode !== "Pipeline") {
    skipped.mode(kind, mode);
    return [];
  }
  const shared = {
    kind,
    composition: nameOf(object),
    compositeType: isOperation ? null : compositeTypeOf(spec),
  };
  const steps = list(member(spec, "pipeline"));
  if (steps.length === 0) skipped.withoutSteps(kind);
  return steps.flatMap((step, index): FoundInput[] => {
    const input = member(step, "input");
    const functionName = functionOf(step.value);
    const isSelected =
      selector.functionNames.has(functionName) ||
      (selector.byInput && isWasmInput(input.value));
    if (!isSelected) {
      if (selector.byInput) skipped.stepWithInput(typeOf(input));
      else skipped.stepThatCalls(functionName);
      return [];
    }
    const ownInput = optionalObject(input);
    return [
      {
        ...location,
        name: "",
        input: ownInput,
        written: ownInput ?? objectOrEmpty(step.value),
        step: {
          ...shared,
          name: optionalText(member(step, "step")),
          index,
          credentials: credentialsOf(step),
          written: objectOrEmpty(step.value),
          where: step.where,
        },
      },
    ];
  });
}

function compositeTypeOf(spec: Field): TypeMeta {
  return {
    apiVersion: optionalText(path(spec, "compositeTypeRef", "apiVersion")),
    kind: optionalText(path(spec, "compositeTypeRef", "kind")),
  };
}

/** Returns the name or package of the function that a step calls, or "" if unset. */
function functionOf(step: JsonValue | undefined): string {
  const { functionRef, function: reference } = objectOrEmpty(step);
  const name = textOrEmpty(objectOrEmpty(functionRef)["name"]);
  return name === "" ? packageName(textOrEmpty(reference)) : name;
}

/**
 * Whether an input is in this function's API group. Version and kind are ignored, so that a wrong
 * version or kind is reported instead of skipped.
 */
export function isWasmInput(input: JsonValue | undefined): boolean {
  const { apiVersion } = objectOrEmpty(input);
  return textOrEmpty(apiVersion).split("/")[0] === INPUT_GROUP;
}

export function credentialsOf(step: Field): Set<string> {
  const declared = list(member(step, "credentials")).filter(
    (credential) => member(credential, "source").value !== "None",
  );
  return new Set(
    declared.map((credential) => optionalText(member(credential, "name"))),
  );
}

/** Returns an object's apiVersion and kind. Each is "" unless it is a string. */
export function typeOf({ value }: Field): TypeMeta {
  const { apiVersion, kind } = objectOrEmpty(value);
  return { apiVersion: textOrEmpty(apiVersion), kind: textOrEmpty(kind) };
}

export function nameOf({ value }: Field): string {
  const metadata = objectOrEmpty(objectOrEmpty(value)["metadata"]);
  return textOrEmpty(metadata["name"]);
}
