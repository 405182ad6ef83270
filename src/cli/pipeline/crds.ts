/** Finds the definition of a kind among CRDs and XRDs. */
import type { JsonObject } from "@bufbuild/protobuf";

import { FileError } from "../files/error.js";
import {
  type Field,
  list,
  member,
  objectOrEmpty,
  optionalText,
  path,
} from "../files/objects/fields.js";
import {
  type KubernetesObject,
  parseManifest,
  type TypeMeta,
} from "../files/objects/kubernetes-object.js";
import { unpackLists } from "../files/objects/lists.js";
import { type Export, openExport } from "../files/objects/read-export.js";
import {
  readExportText,
  regularFileSize,
  rereadExportText,
} from "../files/text.js";
import type { YamlDocument } from "../files/yaml/yaml.js";
import { readInputs, type Search } from "../files/directories/input-files.js";
import { CRDS } from "../files/directories/wanted.js";
import { fileLabel, nameOfFile } from "../files/stdin.js";
import {
  definesKind,
  type FindKind,
  groupOf,
  type KindDefinition,
} from "../crossplane/kinds.js";
import { OPEN } from "../crossplane/api-server/structural-schema.js";
import { compositeSchema } from "../crossplane/xr/definition.js";
import { scopeOf } from "../crossplane/xr/own-fields.js";

const CRD = "CustomResourceDefinition";
const XRD = "CompositeResourceDefinition";

/** A version that is not served has no schema to violate. */
const UNSERVED: KindDefinition = {
  schema: OPEN,
  scope: "unknown",
  hasStatusSubresource: true,
};

/** Parses those objects of a file that may define a kind. */
type SearchFile = (group: string, kind: string) => readonly YamlDocument[];

/**
 * Reads files and directories of CRDs and XRDs, and ignores their other objects. A provider has
 * thousands of large CRDs, so only those that mention a kind are parsed, when it is looked up.
 * @throws FileError file-unreadable, file-invalid
 */
export async function readCrds(
  locations: readonly string[],
  search: Search = {},
): Promise<FindKind> {
  const files: SearchFile[] = [];
  for (const location of locations) {
    const found = await readInputs([location], CRDS, search, async (path) => {
      const text = await readExportText(path);
      return text.includes(CRD) || text.includes(XRD)
        ? [indexFile(path, text)]
        : [];
    });
    for (const file of found) files.push(file);
    if (found.length === 0)
      throw new FileError(
        "file-invalid",
        `${fileLabel(location)}: expected a ${CRD} or a ${XRD}, got none`,
      );
  }
  const candidates = new Map<string, readonly KubernetesObject[]>();
  return (selector) => {
    const group = groupOf(selector.apiVersion);
    // A CRD cannot define a kind of the core group.
    if (group === "") return null;
    const key = `${group}/${selector.kind}`;
    const definitions =
      candidates.get(key) ??
      definitionsIn(
        files.flatMap((searchFile) => searchFile(group, selector.kind)),
      );
    candidates.set(key, definitions);
    return findDefinition(definitions, selector);
  };
}

function indexFile(path: string, text: string): SearchFile {
  const file = openExport(text, nameOfFile(path));
  // A pipe cannot be read again, and a file of many CRDs would be read again for most kinds.
  return file.objects.length === 1 && regularFileSize(path) !== null
    ? searchOnDisk(path, mentionsOf(text, text))
    : searchInMemory(file, text);
}

/** Does not keep the file's text. */
function searchOnDisk(path: string, mentions: Mentions): SearchFile {
  return (group, kind) =>
    mentions(group) && mentions(kind)
      ? openExport(rereadExportText(path), path).read().documents
      : [];
}

function searchInMemory(file: Export, text: string): SearchFile {
  const index = file.objects.map((object) => ({
    object,
    mentions: mentionsOf(object.text, text),
  }));
  return (group, kind) => {
    const selected = index
      .filter(({ mentions }) => mentions(group) && mentions(kind))
      .map(({ object }) => object);
    return selected.length === 0 ? [] : file.read(new Set(selected)).documents;
  };
}

/** Whether a name may be the value of a `group` or `kind` key. */
type Mentions = (name: string) => boolean;

/** A `group` or `kind` key, and its value if that is a plain or quoted name. */
const NAME_FIELD = /(?:group|kind)["']?\s*:\s*["']?(?<name>[\w.-]+)/g;
/** Such a key whose value follows a tag, a comment or a block scalar header. */
const INDIRECT_NAME = /(?:group|kind)["']?\s*:\s*[!#>|]/;
const ANCHOR_OR_ALIAS = /[&*](?<=[:-]\s+.|[,[{]\s*.(?!\d))\w/;

function mentionsOf(objectText: string, fileText: string): Mentions {
  if (INDIRECT_NAME.test(objectText) || ANCHOR_OR_ALIAS.test(objectText))
    return fileText.includes.bind(fileText);
  const matches = objectText.matchAll(NAME_FIELD);
  // Copy the names, because a substring keeps its whole text in memory.
  const names = structuredClone(
    new Set(Array.from(matches, ({ groups }) => groups?.["name"])),
  );
  return (name) => names.has(name);
}

function definitionsIn(documents: readonly YamlDocument[]): KubernetesObject[] {
  return unpackLists(documents)
    .filter(({ value }) => isDefinition(objectOrEmpty(value)))
    .map((root) => parseManifest(root));
}

export function isDefinition({ kind }: JsonObject): boolean {
  return kind === CRD || kind === XRD;
}

/**
 * @param definitions CRDs and XRDs; of several that serve the version, the last takes precedence
 * @throws FileError file-invalid
 */
export function findDefinition(
  definitions: readonly KubernetesObject[],
  { apiVersion, kind }: TypeMeta,
): KindDefinition | null {
  const served = definitions
    .filter((one) => definesKind(one, { apiVersion, kind }))
    .map((definition) => ({
      definition,
      versions: servedVersions(definition),
    }));
  const wanted = apiVersion.slice(apiVersion.lastIndexOf("/") + 1);
  for (const { definition, versions } of served.toReversed()) {
    const version = versions.get(wanted);
    if (version !== undefined) return definitionOf(version, definition);
  }
  const otherVersions = served.flatMap(({ versions }) => [...versions.keys()]);
  return served.length === 0 ? null : { ...UNSERVED, otherVersions };
}

function servedVersions({ root }: KubernetesObject): Map<string, Field> {
  return new Map(
    list(path(root, "spec", "versions"))
      .filter((one) => member(one, "served").value !== false)
      .map((one) => [optionalText(member(one, "name")), one]),
  );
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
