import type { Digest } from "../../common/ports.js";
import { escaped } from "../../common/errors.js";
import { type TagResolution, tagText } from "./resolve-tags.js";
import {
  hasTag,
  locationText,
  type NamedModule,
  type StepLocation,
} from "./named-modules.js";
import { jsonLine } from "../common/json-line.js";

/** A step with a tag, and the digest that the tag resolves to. */
export interface Pin {
  readonly location: StepLocation;
  /** The reference without its digest. */
  readonly ref: string;
  /** Null if the step is not pinned yet. */
  readonly oldDigest: string | null;
  readonly newDigest: Digest;
}

/** Returns the current and the new digest of each module that has a tag. */
export function pinsOf(
  modules: readonly NamedModule[],
  resolutions: ReadonlyMap<string, TagResolution>,
): ReadonlyMap<NamedModule, Pin> {
  const pins = new Map<NamedModule, Pin>();
  for (const module of modules) {
    const { digests, location, ref } = module;
    const resolution = hasTag(ref) ? resolutions.get(tagText(ref)) : undefined;
    if (!hasTag(ref) || resolution?.kind !== "digest") continue;
    const newDigest = resolution.digest;
    // If `ref` and `expectedDigest` disagree, report the outdated one.
    const other = digests.find((digest) => digest !== newDigest);
    const oldDigest = other ?? digests[0] ?? null;
    pins.set(module, { location, ref: tagText(ref), oldDigest, newDigest });
  }
  return pins;
}

/** Formats one report line as text or JSON. */
export function reportLine(
  pin: Pin,
  format: "text" | "json",
  isCheck: boolean,
): string {
  const { newDigest, oldDigest, location, ref } = pin;
  if (format === "json") {
    const { file, line, step } = location;
    return jsonLine({ file, line, step, ref, oldDigest, newDigest });
  }
  return `${locationText(location)}: ${ref} ${outcome(pin, isCheck)}\n`;
}

function outcome({ newDigest, oldDigest }: Pin, isCheck: boolean): string {
  if (oldDigest === newDigest) return `is pinned to ${newDigest}`;
  const old = oldDigest === null ? null : escaped(oldDigest);
  if (!isCheck)
    return `pinned to ${newDigest}${old === null ? "" : `, was ${old}`}`;
  return old === null
    ? `has no digest, resolves to ${newDigest}`
    : `resolves to ${newDigest}, is pinned to ${old}`;
}
