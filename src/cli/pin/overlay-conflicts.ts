/**
 * Finds Kustomize overlays that replace `ref` but keep the base's `expectedDigest`. The runtime
 * refuses the result.
 */
import type { JsonObject } from "@bufbuild/protobuf";
import { RE2JS } from "re2js";

import { textOrEmpty } from "../files/fields.js";
import type { Compositions } from "./compositions.js";
import { findPatches, type Patch } from "./kustomizations.js";
import { type NamedModule, locationText } from "./named-modules.js";

/** A module for which a patch replaces `ref` but not `expectedDigest`. */
export interface PatchedModule {
  readonly module: NamedModule;
  /** The file of the patch. */
  readonly patch: string;
  /** The new `ref`, or "" if unknown. */
  readonly value: string;
}

const REF_PATH = /\/pipeline\/(?<step>[^/]+)\/input\/module\/oci\/ref$/u;

/** @param locations the command's arguments */
export async function findPatchedModules(
  { files }: Compositions,
  locations: readonly string[],
): Promise<PatchedModule[]> {
  const named = files.filter(
    ({ file, modules }) => !file.isStdin && modules.length > 0,
  );
  if (named.length === 0) return [];
  const patches = await findPatches(
    named.map(({ file }) => file.path),
    locations.filter((location) => location !== "-"),
  );
  return named.flatMap(({ file, modules }) =>
    modules.flatMap((module) =>
      (patches.get(file.path) ?? []).flatMap((patch) =>
        refOperations(patch, module).map(({ value }) => ({
          module,
          patch: patch.file,
          value: textOrEmpty(value),
        })),
      ),
    ),
  );
}

/**
 * Whether the runtime would refuse the overlay's output once the module is pinned.
 * @param inRef whether a new digest goes into `ref`
 */
export function isConflict(
  { module, value }: PatchedModule,
  inRef: boolean,
): boolean {
  const { hasExpectedDigest, ref } = module;
  // A patch may point the same tag at another registry, and intentionally keep the base's digest.
  if (hasExpectedDigest)
    return ref.tag === null || !value.endsWith(`:${ref.tag}`);
  return ref.digest === null && !inRef;
}

/** @param digest the digest that the module's tag resolves to */
export function conflictText(
  { module, patch }: PatchedModule,
  digest: string,
): string {
  const { hasExpectedDigest, location, ref } = module;
  const pinned = `${ref.location}${ref.tag === null ? "" : `:${ref.tag}`}@${digest}`;
  const [problem, remedy] = hasExpectedDigest
    ? [
        "keeps this expectedDigest, so it is refused",
        "remove expectedDigest and write",
      ]
    : [
        "would keep a new expectedDigest and be refused",
        "run pin --in-ref, or write",
      ];
  return `${locationText(location)}: the Kustomize patch ${patch} replaces module.oci.ref; the overlay ${problem}: ${remedy} the tag@digest form, ref: ${pinned}`;
}

function refOperations(
  { operations, target }: Patch,
  { position }: NamedModule,
): JsonObject[] {
  if (position === null) return [];
  if (
    !selects(target["kind"], position.kind) ||
    !selects(target["name"], position.composition)
  )
    return [];
  const paths = new Set(operations.map(({ path }) => path));
  const { index, name } = position;
  return operations.filter(({ op, path }) => {
    const text = textOrEmpty(path);
    const step = REF_PATH.exec(text)?.groups?.["step"] ?? "";
    return (
      op !== "test" &&
      [String(index), "*", `[step=${name}]`].includes(step) &&
      !paths.has(text.replace(/ref$/u, "expectedDigest"))
    );
  });
}

/** Kustomize matches a target's fields as anchored regular expressions. */
function selects(
  pattern: JsonObject[string] | undefined,
  value: string,
): boolean {
  if (typeof pattern !== "string" || pattern === "") return true;
  try {
    return RE2JS.matches(pattern, value);
  } catch {
    return true;
  }
}
