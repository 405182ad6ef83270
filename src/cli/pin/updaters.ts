/** Recognizes the tools that may change a module's `ref`. `overlay-conflicts.ts` evaluates Kustomize builds. */
import { basename } from "node:path";

import { RE2JS } from "re2js";

import { isJsonObject, type JsonObject } from "../../util/formats/json.js";
import type { NamedModule } from "./named-modules.js";
import type { ToolFile } from "./tool-files.js";

/** A tool that may change `ref`, but not `expectedDigest`. */
export interface Updater {
  readonly name: string;
  /** The path of the file that configures the tool, or null for a comment in the step. */
  readonly file: string | null;
  /** Why the tool is suspected: a predicate whose subject is the file or the step. */
  readonly evidence: string;
  /** How to make the tool write a digest to `ref`. Undefined if nothing suggests that it does not. */
  readonly fix?: string | undefined;
}

/** A module, with the line of its `ref` and the lines around that one. */
interface Reference {
  readonly module: NamedModule;
  readonly before: string;
  readonly line: string;
  readonly after: string;
}

/** Finds a reference's updaters in one tool's configuration, which is read only once. */
type Lookup = (at: Reference) => Updater[];

const CONTEXT_LINES = 3;

/** Returns a function that finds the updaters of a module, given the lines of its file. */
export function createDetector(
  files: readonly ToolFile[],
): (module: NamedModule, lines: readonly string[]) => Updater[] {
  const tools = [kustomizeImages, flux, argoImageUpdater, renovate, fieldEdits];
  const lookups = tools.map((tool) => tool(files));
  return (module, lines) => {
    let at = (module.location.line ?? 1) - 1;
    while (at < lines.length && !/^[^#]*\bref\W?:/u.test(lines[at] ?? ""))
      at += 1;
    const reference = {
      module,
      before: lines.slice(Math.max(0, at - CONTEXT_LINES), at).join("\n"),
      line: lines[at] ?? "",
      after: lines.slice(at + 1, at + 1 + CONTEXT_LINES).join("\n"),
    };
    return lookups.flatMap((lookup) => lookup(reference));
  };
}

/** The `images` of a kustomization, a Flux Kustomization or an Argo CD Application. */
function kustomizeImages(files: readonly ToolFile[]): Lookup {
  // Kustomize changes the field only if a configuration lists it.
  const isConfigured = files.some(({ objects }) =>
    objects.some(
      ({ op, path }) =>
        op === undefined &&
        typeof path === "string" &&
        path.endsWith("oci/ref"),
    ),
  );
  if (!isConfigured) return () => [];
  const byRepository = new Map<unknown, Updater[]>();
  for (const file of files) {
    for (const entry of file.objects.flatMap(({ images, imageTag }) =>
      [images ?? imageTag ?? []].flat(),
    )) {
      const image = typeof entry === "string" ? parseArgoImage(entry) : entry;
      // `newName` alone keeps the tag and the digest.
      if (!isJsonObject(image) || !(image["newTag"] ?? image["digest"]))
        continue;
      const updater = {
        name: "Kustomize",
        file: file.path,
        evidence: "has an images entry for this repository",
        fix: fixForImage(image, file.text),
      };
      byRepository.set(image["name"], [
        ...(byRepository.get(image["name"]) ?? []),
        updater,
      ]);
    }
  }
  return ({ module }) => byRepository.get(module.ref.location) ?? [];
}

function fixForImage(image: JsonObject, fileText: string): string | undefined {
  if (!JSON.stringify(image).includes("sha256:"))
    return "add the new tag's digest to that entry";
  const hasMarker = (field: string) => {
    const value = image[field];
    if (typeof value !== "string") return false;
    return fileText
      .split(value)
      .some((rest) => /^["']? +#.*\$imagepolicy/u.test(rest));
  };
  // The runtime would keep running the old digest under each new tag.
  return hasMarker("newTag") && !hasMarker("digest")
    ? "give that entry a digest field with Flux's :digest marker"
    : undefined;
}

/** Parses `[name=]image[:tag][@digest]`. */
function parseArgoImage(text: string): Record<string, string> {
  const [name = "", image = name] = text.split("=");
  const version = /[:@][^/]{1,256}$/u;
  return {
    name: name.replace(version, ""),
    newTag: version.exec(image)?.[0] ?? "",
  };
}

/** Flux's image automation replaces the value before a marker comment. */
function flux(files: readonly ToolFile[]): Lookup {
  const filesWithoutDigest = new Map<unknown, string>();
  for (const file of files)
    for (const { kind, metadata = null, spec = null } of file.objects) {
      if (
        kind !== "ImagePolicy" ||
        !isJsonObject(metadata) ||
        !isJsonObject(spec)
      )
        continue;
      if ((spec["digestReflectionPolicy"] ?? "Never") === "Never")
        filesWithoutDigest.set(metadata["name"], file.path);
    }
  return ({ after, before, line }) => {
    const policy = /"\$imagepolicy": *"[^":]*:([^":]*)/u.exec(line)?.[1];
    if (policy === undefined) return [];
    const file = filesWithoutDigest.get(policy);
    if (file !== undefined)
      return [
        {
          name: "Flux",
          file,
          evidence: "has the ImagePolicy that the step's marker names",
          fix: "set digestReflectionPolicy: IfNotPresent in that ImagePolicy",
        },
      ];
    const updatesBoth = /expectedDigest.*:digest"/u.test(`${before}\n${after}`);
    return updatesBoth
      ? []
      : [{ name: "Flux", file: null, evidence: "has an $imagepolicy marker" }];
  };
}

/** Argo CD Image Updater writes a digest only with its `digest` strategy. */
function argoImageUpdater(files: readonly ToolFile[]): Lookup {
  const images = files.flatMap(({ objects, path }) =>
    objects.flatMap(argoImages).map((image) => ({ ...image, path })),
  );
  return ({ module }) =>
    images
      .filter(
        ({ image }) => parseArgoImage(image)["name"] === module.ref.location,
      )
      .map(({ path, strategy }) => ({
        name: "Argo CD Image Updater",
        file: path,
        evidence: "lists this repository as an image to update",
        fix:
          strategy === "digest"
            ? undefined
            : "set its update strategy to digest",
      }));
}

/** The images in an Application's annotations, or in an entry of an ImageUpdater resource. */
function argoImages(
  object: JsonObject,
): { image: string; strategy: unknown }[] {
  const { commonUpdateSettings = null, imageName } = object;
  if (typeof imageName === "string" && "alias" in object) {
    const settings = isJsonObject(commonUpdateSettings)
      ? commonUpdateSettings
      : {};
    return [{ image: imageName, strategy: settings["updateStrategy"] }];
  }
  const prefix = "argocd-image-updater.argoproj.io/";
  const list = object[`${prefix}image-list`];
  if (typeof list !== "string") return [];
  return list.split(",").map((entry) => {
    const [alias = "", image = alias] = entry.trim().split("=");
    const strategy =
      object[`${prefix}${alias}.update-strategy`] ??
      object[`${prefix}update-strategy`];
    return { image, strategy };
  });
}

/** Renovate changes what the regular expression of a custom manager captures. */
function renovate(files: readonly ToolFile[]): Lookup {
  const managers = files.flatMap((file) =>
    renovatePatterns(file).map((pattern) => ({ path: file.path, pattern })),
  );
  const setting = "capture the digest in ref as currentDigest in matchStrings";
  return ({ after, before, line }) => {
    const text = `${before}\n${line}\n${after}`;
    const matching = managers.filter(({ pattern }) => {
      const matcher = pattern.matcher(text);
      while (matcher.find()) {
        const column = matcher.start("currentValue") - before.length - 1;
        if (column >= 0 && column < line.length) return true;
      }
      return false;
    });
    // The manager may be in a shared preset.
    const previousLine = before.slice(before.lastIndexOf("\n") + 1);
    const hasDirective = /# *renovate: *datasource=/u.test(
      `${previousLine}\n${line}`,
    );
    if (matching.length === 0 && hasDirective)
      return [
        { name: "Renovate", file: null, evidence: "has a renovate: directive" },
      ];
    return matching
      .filter(
        ({ pattern }) =>
          !/expectedDigest.*currentDigest/u.test(pattern.pattern()),
      )
      .map(({ path, pattern }) => ({
        name: "Renovate",
        file: path,
        evidence: "has a matchStrings pattern that matches this ref",
        fix: pattern.pattern().includes("<currentDigest>")
          ? undefined
          : setting,
      }));
  };
}

/** Takes the patterns from string literals, because the configuration may be JSON5. */
function renovatePatterns(file: ToolFile): RE2JS[] {
  const text = /\.ya?ml$/u.test(file.path) ? valuesOf(file) : file.text;
  if (!text.includes("matchStrings")) return [];
  const commentsAndLiterals =
    text.match(
      /\/\/.*|\/\*[^]*?\*\/|"(?:[^"\\\n]|\\.)*"|'(?:[^'\\\n]|\\.)*'/gu,
    ) ?? [];
  return commentsAndLiterals
    .filter(
      (token) => !token.startsWith("/") && token.includes("(?<currentValue>"),
    )
    .flatMap((literal) => {
      try {
        const pattern = RE2JS.compile(
          literal.slice(1, -1).replaceAll(/\\([\\"'])/gu, "$1"),
        );
        return "currentValue" in pattern.namedGroups() ? [pattern] : [];
      } catch {
        // Renovate also uses RE2, and refuses the configuration.
        return [];
      }
    });
}

/** Patches in Flux and Argo CD objects, Updatecli targets, and `yq` in CI jobs. */
function fieldEdits(files: readonly ToolFile[]): Lookup {
  const editors = files
    .map((file) => ({ path: file.path, text: valuesOf(file) }))
    .filter(
      ({ text }) =>
        /[\d\]][./]input[./]module[./]oci[./]ref/u.test(text) &&
        /toolkit\.fluxcd\.io|argoproj\.io|^yaml$|\byq /mu.test(text) &&
        !text.includes("expectedDigest"),
    );
  return ({ module: { location, ref } }) =>
    editors
      .filter(
        ({ text }) =>
          mentions(text, ref.location) ||
          mentions(text, basename(location.file)),
      )
      .map(({ path }) => ({
        name: "a patch or script",
        file: path,
        evidence: "names that field, and this repository or file",
      }));
}

/** The string values of a YAML file, without its comments or those of embedded scripts. */
function valuesOf({ objects }: ToolFile): string {
  return objects
    .flatMap((object) => Object.values(object).flat())
    .filter((value) => typeof value === "string")
    .join("\n")
    .replaceAll(/(?:^|[ \t])#.*/gmu, "");
}

/** Whether the text has this repository or file name, and not only a longer one. */
function mentions(text: string, name: string): boolean {
  return text
    .split(name)
    .slice(1)
    .some((rest) => !/^[\w./-]/u.test(rest));
}
