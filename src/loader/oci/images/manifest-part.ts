import type { Digest } from "../../../common/ports.js";
import {
  isJsonObject,
  type JsonValue,
  member,
} from "../../../util/formats/json.js";
import type { Image } from "./image.js";
import { parseStrictJson } from "./strict-json.js";

/**
 * Content that users pin by mistake instead of the manifest or index that contains it: a layer, the
 * config, a child manifest or an unpacked module.
 */
export interface ManifestPart {
  /** A phrase for error messages, such as `a layer`. */
  readonly name: string;
  readonly whole: "manifest" | "index";
}

const CHILD: ManifestPart = { name: "a manifest", whole: "index" };

/**
 * Returns the layer, config or child manifest that has this digest in a manifest or index, or null.
 */
export function partInManifest(
  bytes: Uint8Array,
  digest: Digest,
): ManifestPart | null {
  // Search the raw bytes before parsing, because most mismatching digests simply belong to another
  // version.
  if (
    !Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).includes(digest)
  )
    return null;
  const parsed = parseStrictJson(bytes);
  if (parsed.kind === "error" || !isJsonObject(parsed.value)) return null;
  const document = parsed.value;
  const isIn = (name: string): boolean => {
    const value = member(document, name);
    const list: readonly JsonValue[] = Array.isArray(value) ? value : [value];
    return list.some(
      (part) => isJsonObject(part) && member(part, "digest") === digest,
    );
  };
  if (isIn("layers")) return { name: "a layer", whole: "manifest" };
  if (isIn("config")) return { name: "the config", whole: "manifest" };
  return isIn("manifests") ? CHILD : null;
}

/**
 * Like {@link partInManifest}, for a cached image and the modules unpacked from it.
 * @param unpackedFrom the layers from which a module with this digest was unpacked
 */
export function partInImage(
  { config, inIndex, manifest, modules }: Image,
  digest: Digest,
  unpackedFrom: ReadonlySet<string>,
): ManifestPart | null {
  if (inIndex === digest) return CHILD;
  const whole = inIndex === null ? "manifest" : "index";
  if (config === digest) return { name: "the config", whole };
  if ([...modules, manifest].some((layer) => layer?.digest === digest))
    return { name: "a layer", whole };
  return modules.some((layer) => unpackedFrom.has(layer.digest))
    ? { name: "the module's file", whole }
    : null;
}
