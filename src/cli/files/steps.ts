import type { JsonObject, JsonValue } from "@bufbuild/protobuf";

import {
  type Field,
  list,
  member,
  objectOrEmpty,
  optionalObject,
  optionalText,
  path,
} from "./fields.js";
import { unpackLists } from "./lists.js";
import { packageName } from "./package-name.js";
import { findPipeline, type Pipeline } from "./pipeline.js";
import type { Recording } from "./recorded-requests.js";
import type { YamlDocument } from "./yaml.js";
import type { PassedOver } from "./skipped.js";

/** An Input to judge, and where it was found. */
export interface Subject {
  /** As the command line names it. */
  readonly file: string;
  /** From 0; empty documents do not count. */
  readonly document: number;
  /** The pipeline step that it is the Input of; null for an Input that is a document of its own. */
  readonly step: PipelineStep | null;
  /** `metadata.name` of the Input, "" when it has none. */
  readonly name: string;
  /** null = the step has none. */
  readonly input: JsonObject | null;
  /** The Input as it was read from the file, or the step that has none. */
  readonly written: JsonObject;
  /** The request that it is judged with, of `--requests`. */
  readonly recorded?: Recording;
}

/** One step of a Composition, or of what else has steps. */
export interface PipelineStep {
  /** Of the object that has the step, as `Composition`. */
  readonly kind: string;
  /** The name of that object; "" when it has none. */
  readonly composition: string;
  /** What the Composition is for; texts may be empty. null = an Operation's step, which has no composite resource. */
  readonly compositeType: CompositeType | null;
  /** "" when it has none. */
  readonly name: string;
  /** From 0. */
  readonly index: number;
  /** Names of the credentials that the step hands to its function. */
  readonly credentials: ReadonlySet<string>;
}

/** The kind of a composite resource. */
export interface CompositeType {
  readonly apiVersion: string;
  readonly kind: string;
}

/** A document, or an item of a List, that has steps or is an Input of this function's group. */
export interface Holder {
  readonly place: Pick<Subject, "file" | "document">;
  readonly object: Field;
  /** Its steps; null for an Input. */
  readonly pipeline: Pipeline | null;
}

/** Which steps are judged; Inputs that are documents always are. */
export interface StepChoice {
  /** Those that call one of these functions, whatever their Input is. */
  readonly functionNames: ReadonlySet<string>;
  /** And those whose Input is of this function's group, whatever they call. */
  readonly byInput: boolean;
}

/**
 * Finds what may have to be judged in the documents of a file, also inside Lists.
 * @param passedOver is told of everything else
 */
export function findHolders(
  file: string,
  documents: readonly YamlDocument[],
  passedOver: PassedOver,
): Holder[] {
  return documents.flatMap((root, document) =>
    [...unpackLists(root)].flatMap((object): Holder[] => {
      const type = typeOf(object);
      const pipeline = findPipeline(object, type);
      if (pipeline !== null || isOurs(object.value))
        return [{ place: { file, document }, object, pipeline }];
      passedOver.document(type);
      return [];
    }),
  );
}

/**
 * The steps that are judged when nobody names a function: those with an Input of this function's group,
 * and all that call the same function as one of these, for their Input can only be misspelt or forgotten.
 */
export function chooseByInput(holders: readonly Holder[]): StepChoice {
  const functionNames = new Set<string>();
  for (const { pipeline } of holders) {
    const { pipeline: steps } = objectOrEmpty(pipeline?.spec.value);
    // What is no list is refused when its steps are read.
    for (const step of Array.isArray(steps) ? steps : []) {
      const name = functionOf(step);
      if (name !== "" && isOurs(objectOrEmpty(step)["input"]))
        functionNames.add(name);
    }
  }
  return { functionNames, byInput: true };
}

/**
 * What there is to judge in one of the holders.
 * @param passedOver is told of the steps that are left alone
 * @throws FileError file-invalid for a pipeline that is none
 */
export function findSubjects(
  holder: Holder,
  choice: StepChoice,
  passedOver: PassedOver,
): Subject[] {
  const { place, object, pipeline } = holder;
  if (pipeline !== null) return stepsOf(holder, pipeline, choice, passedOver);
  const input = objectOrEmpty(object.value);
  const name = nameOf(object);
  return [{ ...place, step: null, name, input, written: input }];
}

const INPUT_GROUP = "wasm.fn.crossplane.io";

function stepsOf(
  { place, object }: Holder,
  { spec, isOperation }: Pipeline,
  choice: StepChoice,
  passedOver: PassedOver,
): Subject[] {
  const { kind } = typeOf(object);
  const mode = member(spec, "mode").value ?? "Pipeline";
  if (mode !== "Pipeline") {
    passedOver.mode(kind, mode);
    return [];
  }
  const shared = {
    kind,
    composition: nameOf(object),
    compositeType: isOperation ? null : compositeTypeOf(spec),
  };
  const steps = list(member(spec, "pipeline"));
  if (steps.length === 0) passedOver.withoutSteps(kind);
  return steps.flatMap((step, index): Subject[] => {
    const input = member(step, "input");
    const functionName = functionOf(step.value);
    const isMeant =
      choice.functionNames.has(functionName) ||
      (choice.byInput && isOurs(input.value));
    if (!isMeant) {
      if (choice.byInput) passedOver.stepWithInput(typeOf(input));
      else passedOver.stepThatCalls(functionName);
      return [];
    }
    const ownInput = optionalObject(input);
    return [
      {
        ...place,
        name: "",
        input: ownInput,
        written: ownInput ?? objectOrEmpty(step.value),
        step: {
          ...shared,
          name: optionalText(member(step, "step")),
          index,
          credentials: credentialsOf(step),
        },
      },
    ];
  });
}

function compositeTypeOf(spec: Field): CompositeType {
  return {
    apiVersion: optionalText(path(spec, "compositeTypeRef", "apiVersion")),
    kind: optionalText(path(spec, "compositeTypeRef", "kind")),
  };
}

/** The function that a step calls, by its name or that of its package; "" when it names none. */
function functionOf(step: JsonValue | undefined): string {
  const { functionRef, function: reference } = objectOrEmpty(step);
  const name = textOrEmpty(objectOrEmpty(functionRef)["name"]);
  return name === "" ? packageName(textOrEmpty(reference)) : name;
}

/** Of whatever version and kind: a wrong one is a mistake to point out, not somebody else's. */
export function isOurs(input: JsonValue | undefined): boolean {
  const { apiVersion } = objectOrEmpty(input);
  return textOrEmpty(apiVersion).split("/")[0] === INPUT_GROUP;
}

function credentialsOf(step: Field): Set<string> {
  const declared = list(member(step, "credentials")).filter(
    (credential) => member(credential, "source").value !== "None",
  );
  return new Set(
    declared.map((credential) => optionalText(member(credential, "name"))),
  );
}

/** What an object says it is; texts are empty where it says nothing of use. */
function typeOf({ value }: Field): CompositeType {
  const { apiVersion, kind } = objectOrEmpty(value);
  return { apiVersion: textOrEmpty(apiVersion), kind: textOrEmpty(kind) };
}

function nameOf({ value }: Field): string {
  const metadata = objectOrEmpty(objectOrEmpty(value)["metadata"]);
  return textOrEmpty(metadata["name"]);
}

function textOrEmpty(value: JsonValue | undefined): string {
  return typeof value === "string" ? value : "";
}
