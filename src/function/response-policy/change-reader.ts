/** Reads the parts of a change that only some checks need. */
import type {
  ChangeReader,
  DesiredChange,
  JsonObject,
} from "../../admission/index.js";
import { QuickCompare } from "../protobuf/quick-compare.js";
import {
  decodePart,
  EMPTY_PART,
  type Part,
  sameStruct,
} from "../protobuf/same-struct.js";
import { secretReferenceOf } from "../state/object-header.js";
import { bodyOf } from "../state/resource.js";
import type { State } from "../state/state.js";
import { editedField, sameExceptLabels } from "./edits.js";

/** The limit on one resource's labels and annotations, with the other fields of it and its metadata. */
const MAX_METADATA_VALUES = 5_000;

const SUBJECT = "a desired resource";
const HEAD_FIELDS = ["apiVersion", "kind", "metadata"];

/** @param inResponse runs a read, and attributes its parse error to the module's response */
export function createChangeReader(
  before: State,
  after: State,
  inResponse: <T>(read: () => T) => T,
): ChangeReader {
  const quick = new QuickCompare();
  /** Both versions of the resource that writes a change's object. */
  function versionsOf({ name, through }: DesiredChange) {
    const writer = through ?? name;
    return [resourceIn(before, writer), resourceIn(after, writer)] as const;
  }

  return {
    keyMapsOf(name) {
      const [old, now] = [bodyIn(before, name), bodyIn(after, name)];
      return { before: decodeKeyMaps(old), after: decodeKeyMaps(now) };
    },

    bodiesOf(name) {
      const [old, now] = [bodyIn(before, name), bodyIn(after, name)];
      const fields = sameStruct(old, now, quick, "metadata")
        ? HEAD_FIELDS
        : [...HEAD_FIELDS, "spec"];
      const decode = (body: Part) =>
        decodePart(body, SUBJECT, {
          select: (key) => (fields.includes(key) ? "all" : "none"),
        });
      return { before: decode(old), after: decode(now) };
    },

    changesOnlyLabels(change) {
      const [old, now] = versionsOf(change);
      if (old === undefined || now === undefined) return false;
      return inResponse(() => sameExceptLabels(old, now, quick));
    },

    editedField(change) {
      const [old, now] = versionsOf(change);
      if (old === undefined || now === undefined) return "the resource";
      return inResponse(() => editedField(old, now));
    },

    newSecretNamespace(change) {
      const [old, now] = versionsOf(change);
      if (change.change === "remove" || now === undefined) return null;
      // An earlier step chose its Secret for its own object only.
      const isSameObject =
        change.change === "modify" && change.through === undefined;
      return inResponse(() =>
        newSecretNamespace(isSameObject ? old : undefined, now),
      );
    },
  };
}

function resourceIn(
  { composite, resources }: State,
  name: string | null,
): Part | undefined {
  return name === null ? composite : resources.get(name);
}

/** Returns an empty Struct for a resource that the state lacks. */
function bodyIn(state: State, name: string | null): Part {
  const resource = resourceIn(state, name);
  return resource ? bodyOf(resource) : EMPTY_PART;
}

function decodeKeyMaps(body: Part): JsonObject {
  return decodePart(body, `the metadata of ${SUBJECT}`, {
    maxValues: MAX_METADATA_VALUES,
    select(key) {
      if (key === "metadata") return "some";
      return key === "labels" || key === "annotations" ? "all" : "none";
    },
  });
}

function newSecretNamespace(old: Part | undefined, now: Part): string | null {
  const reference = secretReferenceOf(now);
  if (reference === null) return null;
  const earlier = old && secretReferenceOf(old);
  const isUnchanged =
    earlier?.name === reference.name &&
    earlier.namespace === reference.namespace;
  return isUnchanged ? null : reference.namespace;
}
