import {
  type RequiredResource,
  resourceKindOf,
} from "../../admission/index.js";
import { FunctionError } from "../error.js";
import { readMapEntry } from "../protobuf/map-entry.js";
import { maxScannedFields, responseField } from "../response-fields.js";
import {
  bytesValues,
  decodeText,
  WireReader,
  wireType,
  type WireRange,
} from "../protobuf/wire.js";

/** The maps of Requirements that ask for resources, the one that is still current first. */
const maps = [
  { field: "resources", number: 2 },
  { field: "extra_resources", number: 1 },
] as const;

/** Numbers of the fields of ResourceSelector. */
const selectorField = {
  apiVersion: 1,
  kind: 2,
  matchName: 3,
  matchLabels: 4,
  namespace: 5,
} as const;

/**
 * The resources that a response asks for, by key in each map.
 * @throws FunctionError wire-malformed, also when there are too many
 */
export function readRequired(response: Uint8Array): RequiredResource[] {
  const budget = { entries: maxScannedFields };
  const pieces = [
    ...bytesValues(
      response,
      { start: 0, end: response.length },
      responseField.requirements,
    ),
  ];
  return maps.flatMap(({ field, number }) => {
    const entries = readTextMap(response, pieces, number, budget);
    return [...entries].sort(byKey).map(([key, selector]) => ({
      field,
      key,
      ...readSelector(response, selector, budget),
    }));
  });
}

interface Budget {
  entries: number;
}

/** The pieces of each value by its key: of several entries with one key the last counts. */
function readTextMap(
  bytes: Uint8Array,
  message: readonly WireRange[],
  fieldNumber: number,
  budget: Budget,
): Map<string, readonly WireRange[]> {
  const entries = new Map<string, readonly WireRange[]>();
  for (const piece of message) {
    for (const entry of bytesValues(bytes, piece, fieldNumber)) {
      if (budget.entries === 0) {
        throw new FunctionError(
          "wire-malformed",
          `it asks for more than ${maxScannedFields} resources and labels`,
        );
      }
      budget.entries -= 1;
      const { key, values } = readMapEntry(bytes, entry);
      entries.set(key, values);
    }
  }
  return entries;
}

function byKey(
  [a]: readonly [string, unknown],
  [b]: readonly [string, unknown],
) {
  return a < b ? -1 : 1;
}

function readSelector(
  bytes: Uint8Array,
  pieces: readonly WireRange[],
  budget: Budget,
): Omit<RequiredResource, "field" | "key"> {
  const none = { start: 0, end: 0 };
  const texts = { apiVersion: none, kind: none, namespace: none };
  // Of the two ways to match the last counts, and labels that follow labels add to them.
  let name: WireRange | null = null;
  let labels: WireRange[] | null = null;
  for (const piece of pieces) {
    const reader = new WireReader(bytes, piece);
    while (reader.next()) {
      if (reader.wireType !== wireType.bytes) continue;
      const value = reader.value();
      switch (reader.fieldNumber) {
        case selectorField.apiVersion:
          texts.apiVersion = value;
          break;
        case selectorField.kind:
          texts.kind = value;
          break;
        case selectorField.namespace:
          texts.namespace = value;
          break;
        case selectorField.matchName:
          name = value;
          labels = null;
          break;
        case selectorField.matchLabels:
          (labels ??= []).push(value);
          name = null;
      }
    }
  }
  const textOf = (range: WireRange) => decodeText(bytes, range);
  return {
    kind: resourceKindOf(textOf(texts.apiVersion), textOf(texts.kind)),
    name: name && textOf(name),
    labels: labels && readLabels(bytes, labels, budget),
    // To Crossplane an empty one is none: it looks in every namespace.
    namespace: textOf(texts.namespace) || null,
  };
}

function readLabels(
  bytes: Uint8Array,
  pieces: readonly WireRange[],
  budget: Budget,
): [string, string][] {
  return [...readTextMap(bytes, pieces, 1, budget)]
    .sort(byKey)
    .map(([key, values]) => {
      const value = values.at(-1) ?? { start: 0, end: 0 };
      return [key, decodeText(bytes, value)];
    });
}
