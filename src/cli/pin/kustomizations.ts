/** Finds the Kustomize overlays that build on a file, and reads the edits that they make. */
import { existsSync } from "node:fs";
import { readdir } from "node:fs/promises";
import { dirname, extname, join, resolve, sep } from "node:path";

import type { JsonObject, JsonValue } from "@bufbuild/protobuf";

import { FileError } from "../files/error.js";
import { objectOrEmpty, textOrEmpty } from "../files/objects/fields.js";
import { readFileText } from "../files/text.js";
import { readYaml } from "../files/yaml/yaml.js";
import { readGitOpsOverlays } from "./gitops-overlays.js";
import { realPathOf } from "../files/directories/list-files.js";

interface EditSource {
  /** The absolute path of the file that contains the edit. */
  readonly file: string;
  /** The absolute path of the kustomization file that lists the edit. */
  readonly kustomization: string;
  /** Whether a Flux or Argo CD object applies the edit. Its source may be another repository or branch. */
  readonly isGitOps?: true;
}

/**
 * A JSON patch, or a replacement or strategic merge patch converted to a JSON patch. Any other use of
 * a field is converted to a `test` operation.
 */
export interface Patch extends EditSource {
  readonly kind: "patch";
  /** Selects the objects that the patch applies to. Null if the patch has no target. */
  readonly target: JsonObject | null;
  /** Selectors that remove objects from the target. */
  readonly rejects: readonly JsonObject[];
  /** Whether the patch replaces only a part of a string. */
  readonly isPartial: boolean;
  readonly operations: readonly JsonObject[];
}

/** An entry of `images`, or an ImageTagTransformer. */
export interface ImageEdit extends EditSource {
  readonly kind: "image";
  readonly image: JsonObject;
  /** The fields in which Kustomize looks for the image. */
  readonly fieldSpecs: readonly JsonObject[];
}

export type Edit = Patch | ImageEdit;

/** The edits that one top-level kustomization, or one Flux or Argo CD object, applies to a file, in order. */
export type Build = readonly Edit[];

interface Kustomization {
  /** Real paths of the files and directories that the kustomization includes. */
  readonly includes: readonly string[];
  readonly components: readonly string[];
  /** The image fields of its `configurations`. They also apply to the overlays that include it. */
  readonly imageFields: readonly JsonObject[];
  readonly edits: readonly Edit[];
}

/** The kustomization that a Flux or Argo CD object adds to its source directory. */
interface GitOpsKustomization extends Kustomization {
  /** Null if unknown. */
  readonly dir: string | null;
}

interface Found {
  /** The kustomization files, by directory. */
  readonly all: Map<string, Kustomization>;
  readonly gitOps: GitOpsKustomization[];
}

/** A YAML document, and the file that contains it. */
interface Document {
  readonly file: string;
  readonly value: JsonValue;
}

const NAMES = ["kustomization.yaml", "kustomization.yml", "Kustomization"];
const MANIFEST_EXTENSIONS = [".json", ".yaml", ".yml"];
const MAX_DEPTH = 12;

/**
 * Returns the builds that include each file.
 * @param files real paths
 * @param roots the directories in which to search for kustomizations
 */
export async function findBuilds(
  files: readonly string[],
  roots: readonly string[],
): Promise<ReadonlyMap<string, readonly Build[]>> {
  const all = new Map<string, Kustomization>();
  const seen = new Set<string>();
  const gitOps: GitOpsKustomization[] = [];
  for (const root of roots)
    await collect(root, repositoryOf(root) ?? root, 0, seen, { all, gitOps });
  const includers = new Map<string, string[]>();
  for (const [dir, { includes }] of all)
    for (const path of includes)
      includers.set(path, [...(includers.get(path) ?? []), dir]);

  /** Each chain lists directories, from the base to a top-level overlay. */
  const chainsAbove = (path: string, chain: readonly string[]): string[][] => {
    const overlays = (includers.get(path) ?? []).filter(
      (dir) => !chain.includes(dir),
    );
    if (overlays.length === 0) return [[...chain]];
    return overlays.flatMap((dir) => chainsAbove(dir, [...chain, dir]));
  };
  return new Map(
    files.map((file) => {
      const chains = chainsAbove(file, []);
      const builds = [
        ...chains.map((chain) => buildOf(chain, all)),
        ...gitOps.flatMap((overlay) =>
          gitOpsBuilds(overlay, file, chains, all),
        ),
      ];
      return [file, builds];
    }),
  );
}

/** Returns no builds if the object's source directory is known not to include the file. */
function gitOpsBuilds(
  { components, dir, edits }: GitOpsKustomization,
  file: string,
  chains: readonly (readonly string[])[],
  all: ReadonlyMap<string, Kustomization>,
): Build[] {
  const own = [...buildOf(components, all), ...edits].map((edit): Edit => ({
    ...edit,
    isGitOps: true,
  }));
  if (own.length === 0) return [];
  // Without a kustomization file, Flux includes everything below the directory.
  const isIncluded = (path: string): boolean =>
    dir === null ||
    components.includes(path) ||
    (path + sep).startsWith(dir + sep);
  return chains.flatMap((chain) => {
    const included = chain.slice(0, chain.findLastIndex(isIncluded) + 1);
    if (included.length === 0 && !isIncluded(file)) return [];
    return [[...buildOf(included, all), ...own]];
  });
}

function buildOf(
  chain: readonly string[],
  all: ReadonlyMap<string, Kustomization>,
): Build {
  const edits: Edit[] = [];
  const imageFields: JsonObject[] = [];
  const applied = new Set<string>();
  const apply = (dir: string): void => {
    const kustomization = all.get(dir);
    if (kustomization === undefined || applied.has(dir)) return;
    applied.add(dir);
    imageFields.push(...kustomization.imageFields);
    // A component edits the resources of the kustomization that uses it.
    for (const component of kustomization.components) apply(component);
    for (const edit of kustomization.edits) {
      const isImagesEntry =
        edit.kind === "image" && edit.file === edit.kustomization;
      edits.push(
        isImagesEntry
          ? { ...edit, fieldSpecs: [...edit.fieldSpecs, ...imageFields] }
          : edit,
      );
    }
  };
  for (const dir of chain) apply(dir);
  return edits;
}

/** The file's Git repository, or else the parent of the nearest kustomization that contains it. */
export function searchRootOf(file: string): string[] {
  const repository = repositoryOf(dirname(file));
  if (repository !== null) return [repository];
  const base = nearestWith(NAMES, dirname(file));
  return base === null ? [] : [dirname(base)];
}

function repositoryOf(dir: string): string | null {
  return nearestWith([".git"], dir);
}

/** The directory, or its nearest parent, that has an entry with one of the names. */
function nearestWith(names: readonly string[], dir: string): string | null {
  if (names.some((name) => existsSync(join(dir, name)))) return dir;
  return dir === dirname(dir) ? null : nearestWith(names, dirname(dir));
}

async function collect(
  dir: string,
  repository: string,
  depth: number,
  seen: Set<string>,
  found: Found,
): Promise<void> {
  if (depth > MAX_DEPTH || seen.has(dir)) return;
  seen.add(dir);
  const entries = await readdir(dir, { withFileTypes: true }).catch(() => []);
  for (const entry of entries) {
    const { name } = entry;
    const path = resolve(dir, name);
    if (entry.isDirectory()) {
      if (!name.startsWith(".") && name !== "node_modules")
        await collect(path, repository, depth + 1, seen, found);
      continue;
    }
    if (NAMES.includes(name)) {
      const [document] = await readDocuments(path, { path });
      found.all.set(
        dir,
        await readKustomization(path, objectOrEmpty(document?.value)),
      );
    }
    if (!entry.isFile() || !MANIFEST_EXTENSIONS.includes(extname(name)))
      continue;
    for (const overlay of await readGitOpsOverlays(path, repository)) {
      const kustomization = await readKustomization(path, overlay.content);
      found.gitOps.push({ ...kustomization, dir: overlay.dir });
    }
  }
}

async function readKustomization(
  file: string,
  content: JsonObject,
): Promise<Kustomization> {
  const itemsOf = (...names: string[]): JsonValue[] =>
    names.flatMap((name) => listOf(content[name]));
  const pathsOf = (...names: string[]): Promise<string[]> =>
    Promise.all(
      itemsOf(...names).map((item) =>
        realPathOf(resolve(dirname(file), textOrEmpty(item))),
      ),
    );
  /** Reads a field whose items are paths or inline YAML. */
  const documentsOf = async (name: string): Promise<Document[]> => {
    const entries = itemsOf(name)
      .map(textOrEmpty)
      .map((item) => (item.includes("\n") ? { patch: item } : { path: item }));
    const documents = entries.map((entry) => readDocuments(file, entry));
    return (await Promise.all(documents)).flat();
  };

  // Kustomize applies the fields in this order.
  const edits: Edit[] = [];
  for (const patch of await documentsOf("patchesStrategicMerge"))
    edits.push(patchOf(file, patch, undefined));
  for (const entry of itemsOf("patches", "patchesJson6902").map(objectOrEmpty))
    for (const patch of await readDocuments(file, entry))
      edits.push(patchOf(file, patch, entry["target"]));
  for (const image of itemsOf("images").map(objectOrEmpty))
    edits.push({
      kind: "image",
      file,
      kustomization: file,
      image,
      fieldSpecs: [],
    });
  edits.push(...(await readReplacements(file, { file, value: content })));
  for (const transformer of await documentsOf("transformers"))
    edits.push(
      ...(await transformerEdits(file, transformer)),
      ...fieldUses(file, transformer),
    );

  const configurations = await documentsOf("configurations");
  for (const configuration of configurations)
    edits.push(...fieldUses(file, configuration));
  return {
    includes: await pathsOf("resources", "bases", "components"),
    components: await pathsOf("components"),
    imageFields: configurations.flatMap(({ value }) =>
      listOf(objectOrEmpty(value)["images"]).map(objectOrEmpty),
    ),
    edits,
  };
}

function patchOf(
  kustomization: string,
  { file, value }: Document,
  target: JsonValue | undefined,
): Patch {
  const patch: Patch = {
    kind: "patch",
    file,
    kustomization,
    target: (target ?? null) === null ? null : objectOrEmpty(target),
    rejects: [],
    isPartial: false,
    operations: listOf(value).map(objectOrEmpty),
  };
  if (Array.isArray(value)) return patch;

  // A strategic merge patch replaces the lists of a custom resource, and so all of its steps.
  const { $patch, kind = "", metadata, spec } = objectOrEmpty(value);
  const { operationTemplate, pipeline } = objectOrEmpty(spec);
  const templateSpec = objectOrEmpty(objectOrEmpty(operationTemplate)["spec"]);
  const replacesSteps =
    ($patch ?? pipeline ?? templateSpec["pipeline"]) !== undefined;
  const name = textOrEmpty(objectOrEmpty(metadata)["name"]);
  return {
    ...patch,
    target: patch.target ?? { kind, name },
    operations: replacesSteps
      ? [{ op: "replace", path: "/spec", value: spec ?? null }]
      : [],
  };
}

/** Reads the `replacements` of a kustomization or a transformer. */
async function readReplacements(
  kustomization: string,
  { file, value }: Document,
): Promise<Patch[]> {
  const entries = listOf(objectOrEmpty(value)["replacements"]);
  const patches: Patch[] = [];
  for (const entry of entries.map(objectOrEmpty)) {
    const documents =
      "path" in entry
        ? await readDocuments(kustomization, entry)
        : [{ file, value: entry }];
    for (const document of documents)
      patches.push(
        ...fieldUses(kustomization, document),
        ...replacementsOf(kustomization, document),
      );
  }
  return patches;
}

/** Finds the field specifications and replacement sources that refer to a pipeline. */
function fieldUses(kustomization: string, { file, value }: Document): Patch[] {
  if (typeof value !== "object" || value === null) return [];
  const { fieldPath, path } = objectOrEmpty(value);
  const pointer =
    typeof fieldPath === "string"
      ? pointerOf(fieldPath)
      : `/${textOrEmpty(path).replace(/\/pipeline(?:\[\])?\//u, "/pipeline/*/")}`;
  if (!pointer.includes("/pipeline/"))
    return Object.values(value).flatMap((member) =>
      fieldUses(kustomization, { file, value: member }),
    );
  const operations = [{ op: "test", path: pointer }];
  return [patchOf(kustomization, { file, value: operations }, value)];
}

/** Converts a replacement's field path. A dot in brackets is not a separator. */
function pointerOf(fieldPath: string): string {
  const parts = fieldPath.match(/\[[^[\]]*\]|[^.]+/gu) ?? [];
  return `/${parts.join("/")}`;
}

function replacementsOf(
  kustomization: string,
  { file, value }: Document,
): Patch[] {
  const targets = [value]
    .flat()
    .flatMap((replacement) => listOf(objectOrEmpty(replacement)["targets"]))
    .map(objectOrEmpty);
  return targets.map(({ fieldPaths, options, reject, select }) => ({
    kind: "patch",
    file,
    kustomization,
    target: objectOrEmpty(select),
    rejects: listOf(reject).map(objectOrEmpty),
    isPartial: "delimiter" in objectOrEmpty(options),
    operations: listOf(fieldPaths).map((path) => ({
      op: "replace",
      path: pointerOf(textOrEmpty(path)),
    })),
  }));
}

async function transformerEdits(
  kustomization: string,
  { file, value }: Document,
): Promise<Edit[]> {
  const transformer = objectOrEmpty(value);
  if (transformer["kind"] === "ImageTagTransformer") {
    const image = objectOrEmpty(transformer["imageTag"]);
    const fieldSpecs = listOf(transformer["fieldSpecs"]).map(objectOrEmpty);
    return [{ kind: "image", file, kustomization, image, fieldSpecs }];
  }
  if (transformer["kind"] === "ReplacementTransformer")
    return await readReplacements(kustomization, { file, value });
  if (transformer["kind"] !== "PatchTransformer") return [];
  const patches = await readDocuments(kustomization, transformer);
  return patches.map((patch) =>
    patchOf(kustomization, { file, value: patch.value }, transformer["target"]),
  );
}

/**
 * Reads the file in an entry's `path`, or its inline `patch`. Returns no documents if they are
 * unreadable: such an overlay does not build, so `pin` cannot break it.
 */
async function readDocuments(
  kustomization: string,
  { patch, path }: JsonObject,
): Promise<Document[]> {
  const isInline = typeof path !== "string";
  const file = isInline ? kustomization : resolve(dirname(kustomization), path);
  try {
    const text = isInline ? textOrEmpty(patch) : await readFileText(file);
    return readYaml(text, "").map(({ value }) => ({ file, value }));
  } catch (thrown) {
    if (thrown instanceof FileError) return [];
    throw thrown;
  }
}

function listOf(value: JsonValue | undefined): readonly JsonValue[] {
  return Array.isArray(value) ? value : [];
}
