/** Reads the Kustomize settings in Flux and Argo CD objects, in the form of a kustomization file. */
import { existsSync, realpathSync } from "node:fs";
import { join } from "node:path";

import type { JsonObject, JsonValue } from "@bufbuild/protobuf";

import { FileError, unlessInvalid } from "../files/error.js";
import { objectOrEmpty, textOrEmpty } from "../files/objects/fields.js";
import { readFileText } from "../files/text.js";
import { readYaml } from "../files/yaml/yaml.js";

export interface GitOpsOverlay {
  /** The real path of the directory that it builds. Null if unknown, so that it may build any file. */
  readonly dir: string | null;
  /** The equivalent kustomization, with absolute paths. */
  readonly content: JsonObject;
}

const API_GROUP = /(?:toolkit\.fluxcd|argoproj)\.io\//u;
/** The group followed by a version. Annotations and labels have a name in its place. */
const API_VERSION = /(?:toolkit\.fluxcd|argoproj)\.io\/(?:v\d|\{\{|\$\{)/u;
const FLUX_KUSTOMIZATION = "kustomize.toolkit.fluxcd.io/";
/** A Go template action, or a variable of Flux's post-build substitution. */
const PLACEHOLDER = /\{\{[^{}]*\}\}|\$\{[^{}\n]*\}/gu;
/** Replaces a placeholder. It is valid YAML, and matches every name in a patch's target. */
const WILDCARD = ".*";
/** What remains of a line such as `{{- if .enabled }}`. */
const WILDCARD_LINE = /^[ \t]*(?:\.\*[ \t]*)+$/gmu;

/**
 * Returns no overlays for a file that cannot be read or parsed.
 * @param root the root of the file's repository, which the objects' paths are relative to
 */
export async function readGitOpsOverlays(
  file: string,
  root: string,
): Promise<GitOpsOverlay[]> {
  const text = await readFileText(file).catch((thrown: unknown) => {
    if (thrown instanceof FileError) return "";
    throw thrown;
  });
  if (!API_VERSION.test(text)) return [];
  const plain = text.replace(PLACEHOLDER, WILDCARD);
  return overlaysIn(parseOrEmpty(plain), "", root);
}

/**
 * Searches at any depth, because lists, templates and generators nest the same fields.
 * @param outerVersion the `apiVersion` of the nearest enclosing object
 */
function overlaysIn(
  value: JsonValue,
  outerVersion: string,
  root: string,
): GitOpsOverlay[] {
  if (typeof value !== "object" || value === null) return [];
  const { apiVersion, kustomize, path, spec, templatePatch } =
    objectOrEmpty(value);
  if (textOrEmpty(apiVersion).startsWith(FLUX_KUSTOMIZATION)) {
    const settings = objectOrEmpty(spec);
    return [overlayOf(settings, settings["path"], root)];
  }
  const version = textOrEmpty(apiVersion) || outerVersion;
  // An Argo CD source, or a HelmRelease's post-renderer.
  if (kustomize !== undefined && API_GROUP.test(version))
    return [overlayOf(objectOrEmpty(kustomize), path, root)];
  const members = Object.values(value);
  if (typeof templatePatch === "string")
    members.push(parseOrEmpty(templatePatch));
  return members.flatMap((member) => overlaysIn(member, version, root));
}

function overlayOf(
  settings: JsonObject,
  sourcePath: JsonValue | undefined,
  root: string,
): GitOpsOverlay {
  const dir = join(root, textOrEmpty(sourcePath));
  const itemsOf = (name: string): JsonValue[] => [settings[name] ?? []].flat();
  // Older Flux versions have two more fields, whose patches are objects instead of strings.
  const entries = [
    ...itemsOf("patches"),
    ...itemsOf("patchesStrategicMerge").map((patch) => ({ patch })),
    ...itemsOf("patchesJson6902"),
  ];
  const patches = entries
    .map(objectOrEmpty)
    .map(({ patch = "", path, target = null }) => ({
      target,
      patch:
        typeof patch === "string"
          ? patch.replace(WILDCARD_LINE, "")
          : JSON.stringify(patch),
      path: typeof path === "string" ? join(dir, path) : null,
    }));
  const components = itemsOf("components").map((path) =>
    join(dir, textOrEmpty(path)),
  );
  return {
    dir: sourcePath !== undefined && existsSync(dir) ? realpathSync(dir) : null,
    content: { components, patches },
  };
}

function parseOrEmpty(text: string): JsonValue[] {
  const yaml = text.replace(WILDCARD_LINE, "");
  const documents = unlessInvalid(() => readYaml(yaml, "")) ?? [];
  return documents.map(({ value }) => value);
}
