import pLimit from "p-limit";

import type { Publisher, TaggedReference } from "../../loader/index.js";
import type { Digest, RequestScope } from "../../common/ports.js";
import { namingPlaceOnce } from "../common/registry-errors.js";

/** Enough for a folder of Compositions; registries count what comes at once. */
const MAX_QUESTIONS = 4;

/** What a tag leads to, or why nobody knows. */
export type Answer =
  | { readonly kind: "digest"; readonly digest: Digest }
  | { readonly kind: "failure"; readonly thrown: unknown };

/**
 * Asks where tags lead now, once for each.
 * @returns the answers by {@link tagText}
 */
export async function lookUpTags(
  refs: readonly TaggedReference[],
  publisher: Pick<Publisher, "digestOf">,
  scope: RequestScope,
): Promise<ReadonlyMap<string, Answer>> {
  const byText = new Map(refs.map((ref) => [tagText(ref), ref]));
  const limit = pLimit(MAX_QUESTIONS);
  const answers = [...byText].map(([text, ref]) =>
    limit(async (): Promise<[string, Answer]> => {
      try {
        const digest = await namingPlaceOnce({ ...ref, text }, () =>
          publisher.digestOf(ref, scope),
        );
        return [text, { kind: "digest", digest }];
      } catch (thrown) {
        return [text, { kind: "failure", thrown }];
      }
    }),
  );
  return new Map(await Promise.all(answers));
}

/** A reference without its digest. */
export function tagText({ location, tag }: TaggedReference): string {
  return `${location}:${tag}`;
}
