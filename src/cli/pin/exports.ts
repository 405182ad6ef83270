/** Makes the output of `kubectl get` safe to apply more than once. */
import type { JsonObject } from "@bufbuild/protobuf";

import { FileError } from "../files/error.js";
import { objectOrEmpty, without } from "../files/objects/fields.js";
import { unpackLists } from "../files/objects/lists.js";
import { fileLabel } from "../files/stdin.js";
import { hasOnlyChanges } from "../files/yaml/check-edits.js";
import { applyEdits, removalEdits } from "../files/yaml/text-edits.js";
import { type ObjectSource, readYaml } from "../files/yaml/yaml.js";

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
 * Removes the server's fields from every exported object in a file, because they are applied together.
 * @throws FileError file-invalid if that would change any other value
 */
export function withoutServerFields(name: string, text: string): string {
  if (!/resourceVersion|uid/u.test(text)) return text;
  const sources = new Map<JsonObject, ObjectSource>();
  const documents = readYaml(text, name, (object, source) =>
    sources.set(object, source),
  );
  const exported = documents
    .flatMap((document) => [...unpackLists(document)])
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
