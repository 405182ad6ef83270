import type { JsonObject } from "@bufbuild/protobuf";

import { escaped } from "../../common/errors.js";
import { FileError } from "./error.js";
import {
  type Field,
  list,
  member,
  objectOrEmpty,
  optionalText,
  path,
  text,
  texts,
  without,
} from "./fields.js";
import { unpackLists } from "./lists.js";
import { openExport } from "./read-export.js";
import { readExportText, yamlFiles } from "./text.js";
import { UNRENDERED } from "./yaml.js";

/** One version of a kind. */
export interface TypeMeta {
  readonly apiVersion: string;
  readonly kind: string;
}

/** A Kubernetes object that came from a file. */
export interface KubernetesObject extends TypeMeta {
  /** Empty if unset, as in an object with only a generateName. */
  readonly name: string;
  /** Empty if unset. */
  readonly namespace: string;
  readonly labels: ReadonlyMap<string, string>;
  readonly annotations: ReadonlyMap<string, string>;
  readonly object: JsonObject;
  /** The whole object as a {@link Field}, for reading further members. */
  readonly root: Field;
  /** The exact values of the file's integers that were rounded to fit a `number`, by field path. */
  readonly rounded: ReadonlyMap<string, bigint>;
}

/**
 * Reads the objects in a YAML file, or in a directory's `.yaml` and `.yml` files in name order.
 * Subdirectories are skipped, and Lists are replaced by their items.
 * @throws FileError file-unreadable, file-invalid
 */
export async function readObjects(
  location: string,
): Promise<KubernetesObject[]> {
  const files = await yamlFiles(location);
  return (await readFiles(files)).flat();
}

/**
 * Reads the objects of each YAML file. Files are read one at a time, so the first error is stable
 * and only one file is open.
 * @throws FileError file-unreadable, file-invalid
 */
export async function readFiles(
  files: readonly string[],
): Promise<KubernetesObject[][]> {
  const contents: KubernetesObject[][] = [];
  for (const file of files) {
    const { documents, rounded } = openExport(
      await readExportText(file),
      file,
    ).read();
    contents.push(
      documents.flatMap((document) =>
        [...unpackLists(document)].map((root) => parseManifest(root, rounded)),
      ),
    );
  }
  return contents;
}

/**
 * Reads a YAML file that must contain exactly one object.
 * @throws FileError file-unreadable, file-invalid
 */
export async function readObject(location: string): Promise<KubernetesObject> {
  return onlyOne(await readObjects(location), location);
}

/**
 * Returns the single object of a file.
 * @throws FileError file-invalid if there is not exactly one
 */
export function onlyOne(
  objects: readonly KubernetesObject[],
  location: string,
): KubernetesObject {
  const [only] = objects;
  if (only !== undefined && objects.length === 1) return only;
  const names = only === undefined ? "" : ` (${namesOf(objects)})`;
  throw new FileError(
    "file-invalid",
    `${escaped(location, 4096)}: expected one YAML document, got ${objects.length}${names}`,
  );
}

/**
 * Returns a copy of the object with new content. Error messages about the copy still point to the
 * original file.
 */
export function withObject(
  original: KubernetesObject,
  object: JsonObject,
): KubernetesObject {
  return parseManifest({ ...original.root, value: object }, original.rounded);
}

/** @param namespace "" removes the namespace */
export function withNamespace(
  original: KubernetesObject,
  namespace: string,
): KubernetesObject {
  const others = without(
    objectOrEmpty(original.object["metadata"]),
    "namespace",
  );
  const metadata = namespace === "" ? others : { ...others, namespace };
  return withObject(original, { ...original.object, metadata });
}

/** The owner reference that has `controller: true`. */
export function controllerOf({
  root,
}: KubernetesObject): Record<
  "apiVersion" | "kind" | "name" | "uid",
  string
> | null {
  const owner = list(path(root, "metadata", "ownerReferences")).find(
    (one) => member(one, "controller").value === true,
  );
  if (owner === undefined) return null;
  const field = (name: string) => optionalText(member(owner, name));
  return {
    apiVersion: field("apiVersion"),
    kind: field("kind"),
    name: field("name"),
    uid: field("uid"),
  };
}

const MAX_NAMES = 10;

/** Lists objects by kind and name for an error message. */
export function namesOf(objects: readonly KubernetesObject[]): string {
  const names = objects.slice(0, MAX_NAMES).map(({ kind, namespace, name }) => {
    const path = namespace === "" ? name : `${namespace}/${name}`;
    return escaped(path === "" ? kind : `${kind} ${path}`);
  });
  return [...names, ...(objects.length > MAX_NAMES ? ["…"] : [])].join(", ");
}

/** @throws FileError file-invalid */
export function parseManifest(
  root: Field,
  rounded: KubernetesObject["rounded"] = new Map(),
): KubernetesObject {
  const metadata = path(root, "metadata");
  const manifest = {
    apiVersion: text(path(root, "apiVersion")),
    kind: text(path(root, "kind")),
    name: optionalText(path(metadata, "name")),
    namespace: optionalText(path(metadata, "namespace")),
    labels: texts(path(metadata, "labels")),
    annotations: texts(path(metadata, "annotations")),
  };
  if (manifest.name.includes("{{"))
    throw new FileError("file-invalid", `${root.where}: ${UNRENDERED}`);
  return { ...manifest, object: root.value as JsonObject, root, rounded };
}
