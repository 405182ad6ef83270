/** Finds the definition of a kind among CRDs and XRDs. */
import type { JsonObject } from "@bufbuild/protobuf";

import { escaped } from "../../common/errors.js";
import { FileError } from "../files/error.js";
import {
  type Field,
  list,
  member,
  objectOrEmpty,
  optionalText,
  path,
} from "../files/fields.js";
import {
  type KubernetesObject,
  parseManifest,
} from "../files/kubernetes-object.js";
import { unpackLists } from "../files/lists.js";
import { readFileText, yamlFilesBelow } from "../files/text.js";
import { readYaml } from "../files/yaml.js";
import {
  type FindKind,
  groupOf,
  type KindDefinition,
  type SchemaSelector,
} from "../crossplane/kinds.js";
import { compositeSchema } from "../crossplane/xr/definition.js";
import { scopeOf } from "../crossplane/xr/own-fields.js";

const CRD = "CustomResourceDefinition";
const XRD = "CompositeResourceDefinition";

interface SchemaFile {
  readonly path: string;
  readonly text: string;
  objects?: readonly KubernetesObject[];
}

/**
 * Reads files and directories of CRDs and XRDs, and ignores their other objects. A provider has
 * hundreds of large CRDs, so a file is parsed only if it mentions a kind that is looked up.
 * @throws FileError file-unreadable, file-invalid
 */
export async function readCrds(
  locations: readonly string[],
): Promise<FindKind> {
  const files: SchemaFile[] = [];
  for (const location of locations) {
    const before = files.length;
    for (const path of await yamlFilesBelow(location)) {
      const text = await readFileText(path);
      if (text.includes(CRD) || text.includes(XRD)) files.push({ path, text });
    }
    if (files.length === before)
      throw new FileError(
        "file-invalid",
        `${escaped(location, 4096)}: expected a ${CRD} or a ${XRD}, got none`,
      );
  }
  return (selector) => {
    const words = [groupOf(selector.apiVersion), selector.kind];
    const objects = files
      .filter(({ text }) => words.every((word) => text.includes(word)))
      .flatMap((file) => (file.objects ??= parseDefinitions(file)));
    return findDefinition(objects, selector);
  };
}

function parseDefinitions({ path, text }: SchemaFile): KubernetesObject[] {
  return readYaml(text, path)
    .flatMap((document) => [...unpackLists(document)])
    .filter(({ value }) => isDefinition(objectOrEmpty(value)))
    .map((root) => parseManifest(root));
}

export function isDefinition({ kind }: JsonObject): boolean {
  return kind === CRD || kind === XRD;
}

/**
 * @param definitions CRDs and XRDs; of several for one kind, the last takes precedence
 * @throws FileError file-invalid
 */
export function findDefinition(
  definitions: readonly KubernetesObject[],
  { apiVersion, kind }: SchemaSelector,
): KindDefinition | null {
  for (const definition of definitions.toReversed()) {
    const spec = member(definition.root, "spec");
    if (optionalText(path(spec, "names", "kind")) !== kind) continue;
    const group = optionalText(member(spec, "group"));
    const version = list(member(spec, "versions")).find(
      (one) =>
        `${group}/${optionalText(member(one, "name"))}` === apiVersion &&
        member(one, "served").value !== false,
    );
    if (version !== undefined) return definitionOf(version, definition);
  }
  return null;
}

function definitionOf(
  version: Field,
  definition: KubernetesObject,
): KindDefinition {
  if (definition.kind === XRD)
    return {
      schema: compositeSchema(version, definition),
      scope: scopeOf(definition) === "Namespaced" ? "namespaced" : "cluster",
      hasStatusSubresource: true,
    };
  const scope = optionalText(path(definition.root, "spec", "scope"));
  return {
    schema: objectOrEmpty(path(version, "schema", "openAPIV3Schema").value),
    scope: scope === "Cluster" ? "cluster" : "namespaced",
    hasStatusSubresource:
      path(version, "subresources", "status").value !== undefined,
  };
}
