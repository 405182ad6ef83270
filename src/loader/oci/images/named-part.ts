import type { Digest } from "../../../common/ports.js";
import { isJsonObject, type JsonValue, member } from "../../../util/json.js";
import type { Image } from "./image.js";
import type { PackedModules } from "./packed-modules.js";
import { parseStrictJson } from "./strict-json.js";

/** What people pin by mistake: something that a manifest or an index names, or what is in that. */
export interface NamedPart {
  /** Fit for messages, as `a layer`. */
  readonly name: string;
  readonly whole: "manifest" | "index";
}

const CHILD: NamedPart = { name: "a manifest", whole: "index" };

/** What has the digest, where a manifest or an index names it; null = it is not named there. */
export function partInManifest(
  bytes: Uint8Array,
  digest: Digest,
): NamedPart | null {
  // Most digests that do not fit are of another version, and reading takes longer than looking.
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

/** As {@link partInManifest}, by what is kept of an image, and of modules that were unpacked from it. */
export function partInImage(
  { config, inIndex, manifest, modules }: Image,
  digest: Digest,
  packed: Pick<PackedModules, "isFileOf">,
): NamedPart | null {
  if (inIndex === digest) return CHILD;
  const whole = inIndex === null ? "manifest" : "index";
  if (config === digest) return { name: "the config", whole };
  if ([...modules, manifest].some((layer) => layer?.digest === digest))
    return { name: "a layer", whole };
  return modules.some((layer) => packed.isFileOf(layer.digest, digest))
    ? { name: "the module's file", whole }
    : null;
}
