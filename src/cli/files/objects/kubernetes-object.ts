import type { JsonObject } from "@bufbuild/protobuf";

import { escaped } from "../../../common/errors.js";
import { FileError } from "../error.js";
import {
  type Field,
  list,
  member,
  objectOrEmpty,
  optionalText,
  path,
  text,
  textOrEmpty,
  texts,
  without,
} from "./fields.js";
import { unpackLists } from "./lists.js";
import { openExport } from "./read-export.js";
import { readExportText } from "../text.js";
import { UNRENDERED } from "../yaml/yaml.js";
import { readInputs, type Search } from "../directories/input-files.js";
import type { Wanted } from "../directories/wanted.js";
import { fileLabel, nameOfFile } from "../stdin.js";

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
 * Reads the objects in a file, in stdin or below a directory.
 * @throws FileError file-unreadable, file-invalid
 */
export async function findObjects(
  location: string,
  wanted: Wanted,
  search: Search,
): Promise<KubernetesObject[]> {
  return await readInputs([location], wanted, search, (file, isInDirectory) =>
    readObjects(file, isInDirectory ? wanted.kind : undefined),
  );
}

/**
 * Reads the objects in a YAML file. Lists are replaced by their items.
 * @param kind if set, other documents are ignored
 * @throws FileError file-unreadable, file-invalid
 */
export async function readObjects(
  file: string,
  kind?: string,
): Promise<KubernetesObject[]> {
  return parseObjects(await readExportText(file), file, kind);
}

/** Like {@link readObjects}, for a file that has been read. */
export function parseObjects(
  yaml: string,
  file: string,
  kind?: string,
): KubernetesObject[] {
  const { documents, rounded } = openExport(yaml, nameOfFile(file)).read();
  return unpackLists(documents)
    .filter((root) => kind === undefined || mayBeOfKind(root, kind))
    .map((root) => parseManifest(root, rounded));
}

/** A document that is not clearly something else is kept, so that it causes an error. */
function mayBeOfKind({ value }: Field, wanted: string): boolean {
  if (Array.isArray(value))
    return value.some((item) => objectOrEmpty(item)["kind"] === wanted);
  const { apiVersion, kind } = objectOrEmpty(value);
  // The kind of a package's crossplane.yaml is Function too.
  if (textOrEmpty(apiVersion).startsWith("meta.pkg.crossplane.io/"))
    return false;
  return typeof kind !== "string" || kind === wanted;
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
    `${fileLabel(location)}: expected one YAML document, got ${objects.length}${names}`,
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
