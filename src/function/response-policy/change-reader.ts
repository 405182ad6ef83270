/** Reads the parts of a change that only some checks need. */
import type {
  ChangeReader,
  DesiredChange,
  JsonObject,
} from "../../admission/index.js";
import { quoted } from "../../common/errors.js";
import {
  decodePart,
  EMPTY_PART,
  maxDepth,
  type Part,
  structAt,
} from "../protobuf/same-struct.js";
import { decodeStruct } from "../protobuf/struct.js";
import type { ScannedRequest } from "../request/request.js";
import { metadataOf, secretReferenceOf } from "../state/object-header.js";
import { bodyOf } from "../state/resource.js";
import { resourceIn, type State, stateOf } from "../state/state.js";
import { hasOwnSpec } from "./composite-spec.js";
import type { ComparisonOf } from "../state/resource-comparison.js";

const HEAD_FIELDS = ["apiVersion", "kind", "metadata"];

interface CheckedResponse {
  readonly request: ScannedRequest;
  /** The desired state of the response. */
  readonly after: State;
  readonly comparisonOf: ComparisonOf;
  /** Runs a read, and attributes its parse error to the module's response. */
  readonly inResponse: <T>(read: () => T) => T;
}

/** Any number of objects can be modified through one resource, so each result is kept for the call. */
export function createChangeReader({
  request,
  after,
  comparisonOf,
  inResponse,
}: CheckedResponse): ChangeReader {
  const before = stateOf(request, "desired");
  const secretReferences = new Map<Part, SecretReference>();
  const secretOf = (resource: Part | undefined) =>
    resource === undefined
      ? null
      : secretReferences.getOrInsertComputed(resource, secretReferenceOf);

  return {
    keyMapsOf(name, maxValues) {
      const [old, now] = [before, after].map((state) =>
        inResponse(() => decodeKeyMaps(bodyIn(state, name), name, maxValues)),
      );
      return old && now ? { before: old, after: now } : null;
    },

    bodiesOf(name) {
      const fields = inResponse(() => comparisonOf(name)?.changesOnlyMetadata())
        ? HEAD_FIELDS
        : [...HEAD_FIELDS, "spec"];
      const decode = (state: State) =>
        decodePart(bodyIn(state, name), "a desired resource", {
          select: (key) => (fields.includes(key) ? "all" : "none"),
        });
      return { before: decode(before), after: decode(after) };
    },

    changesOnlyLabels(change) {
      const comparison = comparisonOf(writerOf(change));
      return inResponse(() => comparison?.changesOnlyLabels() ?? false);
    },

    editedField(change) {
      const comparison = comparisonOf(writerOf(change));
      return inResponse(() => comparison?.editedField() ?? "the resource");
    },

    hasOwnSpec: (hasProfile) =>
      inResponse(() => hasOwnSpec(after.composite, request, hasProfile)),

    newSecretNamespace(change) {
      if (change.change === "remove") return null;
      const writer = writerOf(change);
      const reference = inResponse(() => secretOf(resourceIn(after, writer)));
      if (reference === null) return null;
      // An earlier step chose its Secret for its own object only.
      const isSameObject =
        change.change === "modify" && change.through === undefined;
      const earlier = isSameObject
        ? inResponse(() => secretOf(resourceIn(before, writer)))
        : null;
      const isUnchanged =
        earlier?.name === reference.name &&
        earlier.namespace === reference.namespace;
      return isUnchanged ? null : reference.namespace;
    },
  };
}

type SecretReference = ReturnType<typeof secretReferenceOf>;

/** The name of the resource that writes a change's object. */
function writerOf({ name, through }: DesiredChange): string | null {
  return through ?? name;
}

/** Returns an empty Struct for a resource that the state lacks. */
function bodyIn(state: State, name: string | null): Part {
  const resource = resourceIn(state, name);
  return resource ? bodyOf(resource) : EMPTY_PART;
}

/** Returns null if the labels and annotations have more than `maxValues` values together. */
function decodeKeyMaps(
  body: Part,
  name: string | null,
  maxValues: number,
): JsonObject | null {
  const metadata = metadataOf(body) ?? EMPTY_PART;
  const subject = `the metadata of ${name === null ? "the composite resource" : `composed resource ${quoted(name, 253)}`}`;
  const rules = { subject, maxDepth, maxValues };
  const count = { values: 0 };
  const decode = (key: string) => {
    const { bytes, pieces } = structAt(metadata, key) ?? EMPTY_PART;
    return decodeStruct(bytes, pieces, rules, count);
  };
  try {
    return {
      metadata: {
        labels: decode("labels"),
        annotations: decode("annotations"),
      },
    };
  } catch (thrown) {
    if (count.values > maxValues) return null;
    throw thrown;
  }
}
