/** Recognizes the tools that change a module's `ref`. `overlay-conflicts.ts` has Kustomize's patches. */
import { basename } from "node:path";

import { RE2JS } from "re2js";

import { isJsonObject, type JsonObject } from "../../util/formats/json.js";
import type { NamedModule } from "./named-modules.js";
import type { ToolFile } from "./tool-files.js";

/** A tool that changes `ref`, but not `expectedDigest`. */
export interface Updater {
  /** The tool, and the file that configures it. */
  readonly name: string;
  /** How to make it write a digest to `ref`, if it does not. */
  readonly fix?: string;
  /** How the user can check what `pin` cannot see. */
  readonly unchecked?: string;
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
const CHECK_OUTPUT = "pipe the rendered output to pin --check -";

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
    const name = `the Kustomize images entry in ${file.name}`;
    for (const entry of file.objects.flatMap(({ images, imageTag }) =>
      [images ?? imageTag ?? []].flat(),
    )) {
      const image = typeof entry === "string" ? parseArgoImage(entry) : entry;
      // `newName` alone keeps the tag and the digest.
      if (!isJsonObject(image) || !(image["newTag"] ?? image["digest"]))
        continue;
      const updater = { name, ...adviceForImage(image, file.text) };
      byRepository.set(image["name"], [
        ...(byRepository.get(image["name"]) ?? []),
        updater,
      ]);
    }
  }
  return ({ module }) => byRepository.get(module.ref.location) ?? [];
}

function adviceForImage(
  image: JsonObject,
  fileText: string,
): Omit<Updater, "name"> {
  if (!JSON.stringify(image).includes("sha256:"))
    return { fix: "add the new tag's digest to that entry" };
  const hasMarker = (field: string) => {
    const value = image[field];
    if (typeof value !== "string") return false;
    return fileText
      .split(value)
      .some((rest) => /^["']? +#.*\$imagepolicy/u.test(rest));
  };
  // The runtime would keep running the old digest under each new tag.
  return hasMarker("newTag") && !hasMarker("digest")
    ? { fix: "give that entry a digest field with Flux's :digest marker" }
    : { unchecked: CHECK_OUTPUT };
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
  const policies = new Map<unknown, Omit<Updater, "name">>();
  const setting = "set digestReflectionPolicy: IfNotPresent in its ImagePolicy";
  for (const file of files)
    for (const { kind, metadata = null, spec = null } of file.objects) {
      if (
        kind !== "ImagePolicy" ||
        !isJsonObject(metadata) ||
        !isJsonObject(spec)
      )
        continue;
      const hasDigest = (spec["digestReflectionPolicy"] ?? "Never") !== "Never";
      policies.set(
        metadata["name"],
        hasDigest ? {} : { fix: `${setting} in ${file.name}` },
      );
    }
  return ({ after, before, line }) => {
    const policy = /"\$imagepolicy": *"[^":]*:([^":]*)/u.exec(line)?.[1];
    if (policy === undefined) return [];
    const advice = policies.get(policy) ?? { unchecked: setting };
    const updatesBoth = /expectedDigest.*:digest"/u.test(`${before}\n${after}`);
    return updatesBoth && advice.fix === undefined
      ? []
      : [{ name: "Flux's $imagepolicy marker", ...advice }];
  };
}

/** Argo CD Image Updater writes a digest only with its `digest` strategy. */
function argoImageUpdater(files: readonly ToolFile[]): Lookup {
  const prefix = "argocd-image-updater.argoproj.io/";
  const configs = files.filter(({ text }) => text.includes(prefix));
  return ({ module }) =>
    configs
      .filter(({ text }) => mentions(text, module.ref.location))
      .map(({ name, text }) => ({
        name: `Argo CD Image Updater (${name})`,
        ...(/update-?strategy\W+digest/iu.test(text)
          ? { unchecked: "this image needs the update strategy digest" }
          : { fix: "set its update strategy to digest" }),
      }));
}

/** Renovate changes what the regular expression of a custom manager captures. */
function renovate(files: readonly ToolFile[]): Lookup {
  const managers = files.flatMap(({ name, text }) =>
    renovatePatterns(text).map((pattern) => ({ name, pattern })),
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
    if (matching.length === 0 && /# *renovate:/u.test(`${before}\n${line}`))
      return [{ name: "the renovate comment", unchecked: setting }];
    return matching
      .filter(
        ({ pattern }) =>
          !/expectedDigest.*currentDigest/u.test(pattern.pattern()),
      )
      .map(({ name, pattern }) => ({
        name: `Renovate (${name})`,
        ...(!pattern.pattern().includes("<currentDigest>") && { fix: setting }),
      }));
  };
}

/** Takes the patterns from string literals, because the configuration may be JSON5. */
function renovatePatterns(text: string): RE2JS[] {
  if (!text.includes("matchStrings")) return [];
  const literals =
    text.match(/"(?:[^"\\\n]|\\.)*"|'(?:[^'\\\n]|\\.)*'/gu) ?? [];
  return literals
    .filter((literal) => literal.includes("(?<currentValue>"))
    .flatMap((literal) => {
      try {
        return [
          RE2JS.compile(literal.slice(1, -1).replaceAll(/\\([\\"'])/gu, "$1")),
        ];
      } catch {
        // Renovate also uses RE2, and refuses the configuration.
        return [];
      }
    });
}

/** Patches in Flux and Argo CD objects or Kustomize transformers, Updatecli targets, and `yq` in CI jobs. */
function fieldEdits(files: readonly ToolFile[]): Lookup {
  const editors = files.filter(
    ({ text }) =>
      /[\d\]][./]input[./]module[./]oci[./]ref/u.test(text) &&
      /toolkit\.fluxcd\.io|argoproj\.io|PatchTransformer|kind: yaml|\byq /u.test(
        text,
      ) &&
      !text.includes("expectedDigest"),
  );
  return ({ module: { location, ref } }) =>
    editors
      .filter(
        ({ text }) =>
          mentions(text, ref.location) ||
          mentions(text, basename(location.file)),
      )
      .map(({ name }) => ({ name, unchecked: "it must write tag@digest" }));
}

/** Whether the text has this repository or file name, and not only a longer one. */
function mentions(text: string, name: string): boolean {
  return text
    .split(name)
    .slice(1)
    .some((rest) => !/^[\w./-]/u.test(rest));
}
