/** Recognizes and reads the output of `kubectl get`, and lets `kubectl apply` accept it repeatedly. */
import { readdir } from "node:fs/promises";
import { basename, dirname } from "node:path";

import type { JsonObject, JsonValue } from "@bufbuild/protobuf";

import { FileError } from "../files/error.js";
import { objectOrEmpty, without } from "../files/objects/fields.js";
import { unpackLists } from "../files/objects/lists.js";
import { findPipeline } from "../files/objects/pipeline.js";
import { withExactIntegers } from "../files/objects/rounded.js";
import { nameOf, typeOf } from "../files/objects/steps.js";
import { fileLabel } from "../files/stdin.js";
import { hasOnlyChanges } from "../files/yaml/check-edits.js";
import { applyEdits, removalEdits } from "../files/yaml/text-edits.js";
import { type ObjectSource, readYaml } from "../files/yaml/yaml.js";

export interface ExportedObject {
  readonly group: string;
  readonly kind: string;
  readonly name: string;
  /** Its large integers are exact, as bigints. */
  readonly object: JsonObject;
  readonly pipelinePointer: string;
  /** Empty unless the object has a pipeline that can be patched. */
  readonly steps: readonly JsonValue[];
}

/**
 * These follow an export's name in the names of its old version and of its directory of patches.
 * Neither ends in `.yaml` or `.json`, so `kubectl apply` of the directory skips them.
 */
export const BEFORE_INFIX = ".before-";
export const PATCHES_SUFFIX = ".patches";

/**
 * The API server sets these. `kubectl apply` treats the first two as preconditions, and saves
 * them in the last applied configuration, where they also block every other manifest.
 */
const SERVER_FIELDS = [
  "resourceVersion",
  "uid",
  "creationTimestamp",
  "generation",
  "managedFields",
  "selfLink",
];

export function isExported(metadata: JsonObject): boolean {
  return Boolean(metadata["resourceVersion"]) || Boolean(metadata["uid"]);
}

/**
 * Whether a file is an export, or was one before an earlier command removed the server's fields.
 * @throws FileError file-invalid
 */
export async function isExport(name: string, text: string): Promise<boolean> {
  if (withoutServerFields(name, text) !== text) return true;
  const siblings = await readdir(dirname(name)).catch(() => []);
  return siblings.some(
    (sibling) =>
      sibling === basename(name) + PATCHES_SUFFIX ||
      sibling.startsWith(basename(name) + BEFORE_INFIX),
  );
}

/** @throws FileError file-invalid */
export function readExportedObjects(
  file: string,
  text: string,
): ExportedObject[] {
  const rounded = new Map<string, bigint>();
  const documents = readYaml(text, file, undefined, (where, exact) =>
    rounded.set(where, exact),
  );
  return unpackLists(documents).map((root) => {
    const parsed = objectOrEmpty(root.value);
    const object = withExactIntegers({ object: parsed, root, rounded });
    const type = typeOf(root);
    const found = findPipeline({ ...root, value: object }, type);
    const { pipeline } = objectOrEmpty(found?.spec.value);
    const isImmutable = type.kind === "CompositionRevision";
    return {
      group: type.apiVersion.split("/")[0] ?? "",
      kind: type.kind,
      name: nameOf(root),
      object,
      pipelinePointer: found?.pointer ?? "",
      steps: Array.isArray(pipeline) && !isImmutable ? pipeline : [],
    };
  });
}

/**
 * Removes the server's fields from every exported object in a file, because they are applied together.
 * @throws FileError file-invalid if that would change any other value
 */
export function withoutServerFields(name: string, text: string): string {
  if (!/resourceVersion|uid/u.test(text)) return text;
  const sources = new Map<JsonObject, ObjectSource>();
  const documents = readYaml(text, name, (object, source) =>
    sources.set(object, source),
  );
  const exported = unpackLists(documents)
    .map(({ value }) => objectOrEmpty(objectOrEmpty(value)["metadata"]))
    .filter(isExported);
  if (exported.length === 0) return text;
  const edits = exported.flatMap((metadata) => {
    const source = sources.get(metadata);
    return source ? removalEdits(text, source, SERVER_FIELDS) : [];
  });
  const result = applyEdits(text, edits);
  const cleaned = new Map(
    exported.map((metadata) => [
      metadata,
      SERVER_FIELDS.reduce(without, metadata),
    ]),
  );
  const values = documents.map(({ value }) => value);
  if (hasOnlyChanges(result, values, cleaned)) return result;
  throw new FileError(
    "file-invalid",
    `${fileLabel(name)}: cannot remove metadata.resourceVersion and metadata.uid without changing other values: remove them yourself, because they block a later kubectl apply`,
  );
}
