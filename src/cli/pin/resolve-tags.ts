import pLimit from "p-limit";

import type { Publisher, TaggedReference } from "../../loader/index.js";
import type { Digest } from "../../common/ports.js";
import { withShortRegistryErrors } from "../common/registry-errors.js";
import { unboundedScope } from "../common/scope.js";

/** High enough for a directory of Compositions, and low enough to avoid registry rate limits. */
const MAX_CONCURRENT_LOOKUPS = 4;

/** The digest that a tag resolves to, or the error that prevented resolving it. */
export type TagResolution =
  | { readonly kind: "digest"; readonly digest: Digest }
  | { readonly kind: "failure"; readonly thrown: unknown };

/**
 * Resolves each distinct tag to its current digest.
 * @returns the results, keyed by {@link tagText}
 */
export async function resolveTags(
  refs: readonly TaggedReference[],
  publisher: Pick<Publisher, "digestOf">,
): Promise<ReadonlyMap<string, TagResolution>> {
  const byText = new Map(refs.map((ref) => [tagText(ref), ref]));
  const limit = pLimit(MAX_CONCURRENT_LOOKUPS);
  const resolutions = [...byText].map(([text, ref]) =>
    limit(async (): Promise<[string, TagResolution]> => {
      try {
        const digest = await withShortRegistryErrors({ ...ref, text }, () =>
          publisher.digestOf(ref, unboundedScope()),
        );
        return [text, { kind: "digest", digest }];
      } catch (thrown) {
        return [text, { kind: "failure", thrown }];
      }
    }),
  );
  return new Map(await Promise.all(resolutions));
}

/** A reference without its digest. */
export function tagText({ location, tag }: TaggedReference): string {
  return `${location}:${tag}`;
}
