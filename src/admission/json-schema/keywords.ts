import {
  allOfKeyword,
  anyOfKeyword,
  branchKeyword,
  definitionsKeyword,
  dependenciesKeyword,
  dependentSchemasKeyword,
  ifKeyword,
  notKeyword,
  oneOfKeyword,
  refKeyword,
} from "./combiners.js";
import {
  characters,
  items,
  maxKeyword,
  minKeyword,
  properties,
} from "./counts.js";
import type { Keyword } from "./keyword.js";
import {
  containsCountKeyword,
  containsKeyword,
  itemsKeyword,
  obsoleteAdditionalItemsKeyword,
  prefixItemsKeyword,
  unevaluatedItemsKeyword,
  uniqueItemsKeyword,
} from "./lists.js";
import {
  additionalPropertiesKeyword,
  dependentRequiredKeyword,
  patternPropertiesKeyword,
  propertiesKeyword,
  propertyNamesKeyword,
  requiredKeyword,
  unevaluatedPropertiesKeyword,
} from "./objects.js";
import {
  constKeyword,
  enumKeyword,
  limitKeyword,
  multipleOfKeyword,
  patternKeyword,
  typeKeyword,
} from "./scalars.js";

/** An annotation keyword, which validates nothing. In draft 2020-12, `format` is an annotation. */
const annotation: Keyword = () => null;

/**
 * The supported keywords of JSON Schema 2020-12, in evaluation order: the cheapest first, and those
 * that depend on other keywords' results last.
 */
export const keywords: ReadonlyMap<string, Keyword> = new Map([
  ["type", typeKeyword],
  ["const", constKeyword],
  ["enum", enumKeyword],
  ["multipleOf", multipleOfKeyword],
  ["minimum", limitKeyword("at least", (value, limit) => value >= limit)],
  ["maximum", limitKeyword("at most", (value, limit) => value <= limit)],
  [
    "exclusiveMinimum",
    limitKeyword("more than", (value, limit) => value > limit),
  ],
  [
    "exclusiveMaximum",
    limitKeyword("less than", (value, limit) => value < limit),
  ],
  ["minLength", minKeyword(characters)],
  ["maxLength", maxKeyword(characters)],
  ["pattern", patternKeyword],
  ["minItems", minKeyword(items)],
  ["maxItems", maxKeyword(items)],
  ["uniqueItems", uniqueItemsKeyword],
  ["minProperties", minKeyword(properties)],
  ["maxProperties", maxKeyword(properties)],
  ["required", requiredKeyword],
  ["dependentRequired", dependentRequiredKeyword],
  ["$defs", definitionsKeyword],
  // The name of `$defs` in earlier drafts; the 2020-12 meta-schema still lists it.
  ["definitions", definitionsKeyword],
  ["$ref", refKeyword],
  ["propertyNames", propertyNamesKeyword],
  ["properties", propertiesKeyword],
  ["patternProperties", patternPropertiesKeyword],
  ["additionalProperties", additionalPropertiesKeyword],
  ["prefixItems", prefixItemsKeyword],
  ["items", itemsKeyword],
  ["additionalItems", obsoleteAdditionalItemsKeyword],
  ["contains", containsKeyword],
  ["minContains", containsCountKeyword],
  ["maxContains", containsCountKeyword],
  ["dependentSchemas", dependentSchemasKeyword],
  ["dependencies", dependenciesKeyword],
  ["allOf", allOfKeyword],
  ["anyOf", anyOfKeyword],
  ["oneOf", oneOfKeyword],
  ["not", notKeyword],
  ["if", ifKeyword],
  ["then", branchKeyword],
  ["else", branchKeyword],
  ["unevaluatedItems", unevaluatedItemsKeyword],
  ["unevaluatedProperties", unevaluatedPropertiesKeyword],
  ["$comment", annotation],
  ["title", annotation],
  ["description", annotation],
  ["default", annotation],
  ["examples", annotation],
  ["deprecated", annotation],
  ["readOnly", annotation],
  ["writeOnly", annotation],
  ["format", annotation],
  ["contentEncoding", annotation],
  ["contentMediaType", annotation],
  ["contentSchema", annotation],
]);

/** The unsupported dynamic reference keywords, each with advice on what to use instead. */
const dynamicKeywords = [
  ["$dynamicAnchor", "name the schema by its JSON pointer"],
  ["$dynamicRef", "use $ref"],
  ["$recursiveAnchor", "name the schema by its JSON pointer"],
  ["$recursiveRef", "use $ref"],
] as const;

/** Keywords that are always refused, each with advice on what to use instead. */
export const refusedKeywords: ReadonlyMap<string, string> = new Map(
  dynamicKeywords,
);

/** Keywords from other drafts and tools, which are refused when publishing a module. */
export const unpublishableKeywords: ReadonlyMap<string, string> = new Map([
  ...dynamicKeywords,
  ["$anchor", "name the schema by its JSON pointer"],
  ["$async", "remove it"],
  ["$vocabulary", "remove it"],
  ["id", "remove it"],
  ["additionalItems", "use items beside prefixItems"],
  ["dependencies", "use dependentRequired or dependentSchemas"],
  ["nullable", 'add "null" to type'],
]);
