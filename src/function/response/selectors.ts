import {
  type RequiredResource,
  resourceKindOf,
  splitCacheKey,
  type Selectors,
} from "../../admission/index.js";
import { FunctionError } from "../error.js";
import {
  advertisesCapabilities,
  type ScannedRequest,
} from "../request/request.js";
import { readMapEntry } from "../protobuf/map-entry.js";
import { maxScannedFields, responseField } from "./response-fields.js";
import {
  addPiece,
  bytesValues,
  decodeKey,
  decodeText,
  piecesOf,
  WireReader,
  wireType,
  type WireRange,
} from "../protobuf/wire.js";

/** The Requirements maps that select resources: the current one, then the deprecated one. */
const maps = [
  { field: "resources", number: 2 },
  { field: "extra_resources", number: 1 },
] as const;

const schemasNumber = 3;

/** Field numbers of ResourceSelector. SchemaSelector has only the first two. */
const selectorField = {
  apiVersion: 1,
  kind: 2,
  matchName: 3,
  matchLabels: 4,
  namespace: 5,
} as const;

/**
 * Reads the selectors of a response, sorted by key within each map.
 * @throws FunctionError wire-malformed, also when there are too many
 */
export function readSelectors(
  response: Uint8Array,
  request: ScannedRequest,
): Selectors {
  const budget = { entries: maxScannedFields };
  const whole = { start: 0, end: response.length };
  const pieces = piecesOf(
    response,
    [whole],
    responseField.requirements,
    "requirements",
  );
  const entriesOf = (number: number) =>
    [...readStringMap(response, pieces, number, budget, decodeText)].sort(
      byKey,
    );
  return {
    resources: maps.flatMap(({ field, number }) =>
      entriesOf(number).map(([key, selector]) => ({
        field,
        key,
        ...readSelector(response, selector, budget),
        // Crossplane 1 reads only extra_resources, and its selector has no namespace.
        isNamespaceHonoured:
          field === "resources" || advertisesCapabilities(request),
      })),
    ),
    schemas: entriesOf(schemasNumber).map(([key, selector]) => ({
      field: "schemas",
      key,
      ...readSelector(response, selector, budget),
      name: null,
      labels: null,
      namespace: null,
      isNamespaceHonoured: true,
    })),
  };
}

interface Budget {
  entries: number;
}

/**
 * Maps each key to the byte ranges of its value. For duplicate keys, the last entry wins.
 * @param decode see {@link readMapEntry}
 */
function readStringMap(
  bytes: Uint8Array,
  message: readonly WireRange[],
  fieldNumber: number,
  budget: Budget,
  decode = decodeKey,
): Map<string, readonly WireRange[]> {
  const entries = new Map<string, readonly WireRange[]>();
  for (const piece of message) {
    for (const entry of bytesValues(bytes, piece, fieldNumber)) {
      if (budget.entries === 0) {
        throw new FunctionError(
          "wire-malformed",
          `it has more than ${maxScannedFields} selectors and labels`,
        );
      }
      budget.entries -= 1;
      const { key, values } = readMapEntry(bytes, entry, decode);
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
): Omit<RequiredResource, "field" | "key" | "isNamespaceHonoured"> {
  const none = { start: 0, end: 0 };
  const texts = { apiVersion: none, kind: none, namespace: none };
  // `match_name` and `match_labels` are a oneof: the last one wins, and consecutive labels merge.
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
          addPiece((labels ??= []), value, "match_labels");
          name = null;
      }
    }
  }
  const textOf = (range: WireRange) => decodeText(bytes, range);
  const apiVersion = textOf(texts.apiVersion);
  // Crossplane lists all objects if the selector has neither a name nor labels, and since 2.4 also
  // if the name is empty.
  const matchName = (name && textOf(name)) || null;
  const kind = resourceKindOf(apiVersion, textOf(texts.kind));
  // Crossplane treats an empty namespace as unset, and searches all namespaces.
  const namespace = textOf(texts.namespace) || null;
  if (matchName === null) {
    const matchLabels = readLabels(bytes, labels ?? [], budget);
    return { apiVersion, kind, name: null, labels: matchLabels, namespace };
  }
  const reached = splitCacheKey({ name: matchName, namespace });
  return { apiVersion, kind, labels: null, ...reached };
}

function readLabels(
  bytes: Uint8Array,
  pieces: readonly WireRange[],
  budget: Budget,
): [string, string][] {
  return [...readStringMap(bytes, pieces, 1, budget)]
    .sort(byKey)
    .map(([key, values]) => {
      const value = values.at(-1) ?? { start: 0, end: 0 };
      return [key, decodeText(bytes, value)];
    });
}
