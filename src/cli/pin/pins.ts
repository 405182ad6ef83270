import type { Digest } from "../../common/ports.js";
import { type Answer, tagText } from "./look-up.js";
import { hasTag, type NamedModule, type Place } from "./named-modules.js";

/** A step with a tag, and where that leads. */
export interface Pin {
  readonly place: Place;
  /** Without digest. */
  readonly ref: string;
  /** null = it has none. */
  readonly oldDigest: string | null;
  readonly newDigest: Digest;
}

/** What the modules with a tag are pinned to, and should be. */
export function pinsOf(
  modules: readonly NamedModule[],
  answers: ReadonlyMap<string, Answer>,
): ReadonlyMap<NamedModule, Pin> {
  const pins = new Map<NamedModule, Pin>();
  for (const module of modules) {
    const { digests, place, ref } = module;
    const answer = hasTag(ref) ? answers.get(tagText(ref)) : undefined;
    if (!hasTag(ref) || answer?.kind !== "digest") continue;
    const newDigest = answer.digest;
    // Of two digests that should be equal, the one that is wrong is worth telling.
    const other = digests.find((digest) => digest !== newDigest);
    const oldDigest = other ?? digests[0] ?? null;
    pins.set(module, { place, ref: tagText(ref), oldDigest, newDigest });
  }
  return pins;
}
