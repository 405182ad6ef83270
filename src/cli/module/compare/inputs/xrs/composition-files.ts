/** Reads `--composition` and `--new-composition`. */
import { isDeepStrictEqual } from "node:util";

import {
  readInputs,
  type Search,
} from "../../../../files/directories/input-files.js";
import { COMPOSITIONS } from "../../../../files/directories/wanted.js";
import { FileError } from "../../../../files/error.js";
import { list, path } from "../../../../files/objects/fields.js";
import {
  type KubernetesObject,
  namesOf,
  parseObjects,
} from "../../../../files/objects/kubernetes-object.js";
import { fileLabel, nameOfFile } from "../../../../files/stdin.js";
import { readExportText } from "../../../../files/text.js";
import { readSteps, type Step } from "../../../../pipeline/composition.js";
import { readStepsFile, type WrittenStep } from "../../../push/switch-file.js";

export interface CompositionFiles {
  readonly compositions: readonly KubernetesObject[];
  /** The steps of the Operations in the same files, which `module push --replace` switches too. */
  readonly operationSteps: readonly WrittenStep[];
}

const OPERATION_GROUP = "ops.crossplane.io";

/** @throws FileError, also if there is no Composition */
export async function readCompositionFiles(
  location: string,
  search: Search,
): Promise<CompositionFiles> {
  const operationSteps: WrittenStep[] = [];
  const objects = await readInputs(
    [location],
    COMPOSITIONS,
    search,
    async (file, isInDirectory) => {
      const text = await readExportText(file);
      if (text.includes(OPERATION_GROUP))
        operationSteps.push(...operationStepsIn(file, text));
      return parseObjects(
        text,
        file,
        isInDirectory ? "Composition" : undefined,
      );
    },
  );
  const compositions = objects.filter(({ kind }) => kind === "Composition");
  if (compositions.length > 0) return { compositions, operationSteps };
  throw new FileError(
    "file-invalid",
    `${fileLabel(location)}: expected a Composition, got ${namesOf(objects) || "nothing"}`,
  );
}

function operationStepsIn(file: string, text: string): WrittenStep[] {
  try {
    const { steps } = readStepsFile(nameOfFile(file), text);
    return steps.filter(({ operation }) => operation !== null);
  } catch (thrown) {
    // `module push` refuses such a file, so it switches none of its steps.
    if (thrown instanceof FileError) return [];
    throw thrown;
  }
}

/** Returns no steps for a Composition without a pipeline. */
export function stepsOf({ root }: KubernetesObject): Step[] {
  const spec = path(root, "spec");
  return list(path(spec, "pipeline")).length === 0 ? [] : readSteps(spec);
}

export function editedCopies(
  { name }: KubernetesObject,
  newCompositions: readonly KubernetesObject[],
): KubernetesObject[] {
  return newCompositions.filter((one) => one.name === name);
}

/** Returns the Compositions that a pull request does not change, if it changes another. */
export function untouchedCompositions(
  compositions: readonly KubernetesObject[],
  newCompositions: readonly KubernetesObject[],
): KubernetesObject[] {
  const equal = compositions.filter((one) => {
    const [copy, duplicate] = editedCopies(one, newCompositions);
    return copy && duplicate === undefined && isSameComposition(one, copy);
  });
  return equal.length < compositions.length ? equal : [];
}

/** Whether the labels, which XRs select, and the specs are equal. */
export function isSameComposition(
  a: KubernetesObject,
  b: KubernetesObject,
): boolean {
  return isDeepStrictEqual(
    [a.labels, a.object["spec"]],
    [b.labels, b.object["spec"]],
  );
}
