import type { JsonValue } from "../../util/formats/json.js";
import { type Keyword, unexpectedValue } from "./keyword.js";
import { keywords } from "./keywords.js";
import {
  additionalItemsKeyword,
  legacyContainsKeyword,
  itemsOrTupleKeyword,
} from "./lists.js";

/** A supported JSON Schema draft. */
export interface Draft {
  /** In evaluation order. */
  readonly keywords: ReadonlyMap<string, Keyword>;
  /** Whether keywords next to `$ref` are ignored. Their subschemas can still be referenced. */
  readonly loneRef: boolean;
}

/** The draft that introduced each keyword. Keywords not listed are in every supported draft. */
const since: ReadonlyMap<string, number> = new Map([
  ["if", 7],
  ["then", 7],
  ["else", 7],
  ["dependentRequired", 2019],
  ["dependentSchemas", 2019],
  ["minContains", 2019],
  ["maxContains", 2019],
  ["unevaluatedItems", 2019],
  ["unevaluatedProperties", 2019],
  ["prefixItems", 2020],
]);

/** The keywords that behaved differently before draft 2020-12. */
const before2020: ReadonlyMap<string, Keyword> = new Map([
  ["items", itemsOrTupleKeyword],
  ["additionalItems", additionalItemsKeyword],
  ["contains", legacyContainsKeyword],
]);

/** The default draft, for a schema without `$schema`. */
export const currentDraft: Draft = { keywords, loneRef: false };

const drafts: ReadonlyMap<string, Draft> = new Map([
  ["json-schema.org/draft-06/schema", earlierDraft(6)],
  ["json-schema.org/draft-07/schema", earlierDraft(7)],
  ["json-schema.org/draft/2019-09/schema", earlierDraft(2019)],
  ["json-schema.org/draft/2020-12/schema", currentDraft],
]);

function earlierDraft(release: number): Draft {
  const known = [...keywords]
    .filter(([name]) => (since.get(name) ?? 0) <= release)
    .map(([name, keyword]) => [name, before2020.get(name) ?? keyword] as const);
  return { keywords: new Map(known), loneRef: release < 2019 };
}

/**
 * Returns the draft that a `$schema` value names.
 * @throws AdmissionError input-invalid
 */
export function draftOf(value: JsonValue, pointer: string): Draft {
  const name =
    typeof value === "string" ? value.replace(/^https?:\/\/|#$/g, "") : "";
  const draft = drafts.get(name);
  if (draft !== undefined) return draft;
  throw unexpectedValue(
    { value, pointer },
    "draft 2020-12, 2019-09, 07 or 06 of JSON Schema",
  );
}
