/** Finds the steps of a file that call a function, and rewrites them. */
import type { JsonObject, JsonValue } from "@bufbuild/protobuf";

import { quoted } from "../../../common/errors.js";
import { createSkipCounter } from "../../files/directories/skipped.js";
import { FileError } from "../../files/error.js";
import {
  list,
  member,
  objectOrEmpty,
  optionalObject,
  textOrEmpty,
  without,
} from "../../files/objects/fields.js";
import { credentialsOf, findContainers } from "../../files/objects/steps.js";
import { fileLabel } from "../../files/stdin.js";
import { hasOnlyChanges } from "../../files/yaml/check-edits.js";
import { applyEdits } from "../../files/yaml/text-edits.js";
import { type ObjectSource, readYaml } from "../../files/yaml/yaml.js";
import { withoutServerFields } from "../../pin/exports.js";
import { locationText } from "../../pin/named-modules.js";
import type { SwitchedStep } from "../shared/switch-warnings.js";
import { type StepChange, stepEdits } from "./step-edits.js";

export interface StepsFile {
  readonly name: string;
  readonly text: string;
  readonly documents: JsonValue[];
  readonly steps: readonly WrittenStep[];
}

export interface WrittenStep extends SwitchedStep {
  /** For example `composition.yaml:12: step hello`. */
  readonly where: string;
  /** Its position in the pipeline. */
  readonly index: number;
  /** A Function's name, or a package. */
  readonly functionName: string;
  readonly input: JsonObject | null;
  readonly object: JsonObject;
  readonly source: ObjectSource;
  /** The Composition or Operation that has the step. */
  readonly container: JsonObject;
}

/** @throws FileError file-invalid */
export function readStepsFile(name: string, text: string): StepsFile {
  const sources = new Map<JsonObject, ObjectSource>();
  const documents = readYaml(text, name, (object, source) =>
    sources.set(object, source),
  );
  const fields = findContainers(name, documents, createSkipCounter())
    // A revision is immutable.
    .filter(
      ({ object }) => member(object, "kind").value !== "CompositionRevision",
    )
    .flatMap(({ object, pipeline }) => {
      const container = objectOrEmpty(object.value);
      const items = pipeline ? list(member(pipeline.spec, "pipeline")) : [];
      const operation = pipeline?.isOperation ? describe(container) : null;
      return items.map((field, index) => ({
        container,
        field,
        index,
        operation,
      }));
    });
  const steps = fields.flatMap(({ field, ...position }): WrittenStep[] => {
    const object = objectOrEmpty(field.value);
    const source = sources.get(object);
    if (source === undefined) return [];
    // An alias repeats the same object, which is edited once.
    sources.delete(object);
    const line = source.lineOf(source.map.range[0]);
    const step = textOrEmpty(object["step"]);
    return [
      {
        where: locationText({ file: name, input: null, line, step }),
        functionName: textOrEmpty(
          objectOrEmpty(object["functionRef"])["name"] ?? object["function"],
        ),
        input: optionalObject(member(field, "input")),
        credentials: credentialsOf(field),
        object,
        source,
        ...position,
      },
    ];
  });
  return { name, text, steps, documents: documents.map(({ value }) => value) };
}

function describe({ kind, metadata }: JsonObject): string {
  const name = textOrEmpty(objectOrEmpty(metadata)["name"]);
  return `the ${textOrEmpty(kind)} ${quoted(name, 253)}`;
}

/**
 * Returns the file's text with its `steps` switched to function-wasm, ready for `kubectl apply`.
 * @throws FileError file-invalid if that would change any other value
 */
export function switchedText(
  { documents, name, steps, text }: StepsFile,
  functionName: string,
  changeOf: (step: WrittenStep) => StepChange,
): string {
  const edits = steps.flatMap((step) =>
    stepEdits(text, step.source, functionName, changeOf(step)),
  );
  const result = applyEdits(text, edits);
  const functionRef = { name: functionName };
  const switched = new Map<unknown, JsonObject>(
    steps.map((step) => [
      step.object,
      {
        ...without(step.object, "function"),
        functionRef,
        ...changeOf(step),
      },
    ]),
  );
  if (hasOnlyChanges(result, documents, switched))
    return withoutServerFields(name, result);
  throw new FileError(
    "file-invalid",
    `${fileLabel(name)}: cannot switch the steps without changing other values: expected no anchor or merge key (<<) that shares a step's fields with anything else`,
  );
}
