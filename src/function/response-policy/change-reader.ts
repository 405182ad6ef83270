/** Reads the parts of a change that only some checks need. */
import type {
  ChangeReader,
  DesiredChange,
  JsonObject,
} from "../../admission/index.js";
import { QuickCompare } from "../protobuf/quick-compare.js";
import { decodePart, type Part } from "../protobuf/same-struct.js";
import { secretReferenceOf } from "../state/object-header.js";
import { bodyOf } from "../state/resource.js";
import type { State } from "../state/state.js";
import { editedField, sameExceptLabels } from "./edits.js";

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
    bodiesOf: (name) => ({
      before: decodedBody(resourceIn(before, name)),
      after: decodedBody(resourceIn(after, name)),
    }),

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

function decodedBody(resource: Part | undefined): JsonObject {
  return resource ? decodePart(bodyOf(resource), "a desired resource") : {};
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
