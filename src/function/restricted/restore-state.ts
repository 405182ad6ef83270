/**
 * Rebuilds the desired state and context that a restricted module returns, with the hidden secrets
 * restored.
 */
import { profileRefusal, type JsonObject } from "../../admission/index.js";
import { quoted } from "../../common/errors.js";
import { FunctionError } from "../error.js";
import { encodeStruct } from "../protobuf/encode-struct.js";
import { mapEntryChunks } from "../protobuf/map-entry.js";
import type { StructRules } from "../protobuf/struct.js";
import { type Chunks, fieldChunks } from "../protobuf/wire.js";
import {
  type ContextEntries,
  entryBytesOf,
  readContext,
  type State,
  stateField,
} from "../state/state.js";
import { QuickCompare } from "../protobuf/quick-compare.js";
import {
  bodyOf,
  detailsOf,
  encodeResource,
  readResource,
  resourceField,
} from "../state/resource.js";
import { ResourceComparison } from "../state/resource-comparison.js";
import {
  chunksOf,
  decodePart,
  EMPTY_PART,
  type Part,
  sameStruct,
  sizeOf,
} from "../protobuf/same-struct.js";
import {
  hideInStruct,
  mayHaveSecrets,
  restoreSecrets,
} from "../secrets/hidden-secrets.js";

/**
 * Three versions of a request value: as Crossplane sent it, as the module received it, and as the
 * module returned it.
 */
export type Versions<T> = Readonly<
  Record<"original" | "visible" | "returned", T>
>;

/**
 * A lazily encoded section of the response, so that size limits can be checked before anything is
 * decoded.
 */
export interface PlannedPart {
  /** The number of bytes that the module added to this section. */
  readonly addedBytes: number;
  /** Set if the section is a composed resource that the module added or modified. */
  readonly resourceName?: string;
  /** @throws AdmissionError profile-refused; FunctionError wire-malformed, input-unreadable */
  encode(): Chunks;
}

/**
 * Prepares the fields of the desired State for encoding. Unchanged resources keep the request's
 * bytes.
 */
export function planDesired(
  { original, visible, returned }: Versions<State>,
  module: string,
): PlannedPart[] {
  const quick = new QuickCompare();
  const compare = (versions: Versions<Part>) =>
    new ResourceComparison(versions.visible, versions.returned, quick);
  const composites = {
    original: original.composite,
    visible: visible.composite,
    returned: returned.composite,
  };
  const ofComposites = compare(composites);
  const composite = planEntry(
    composites,
    () => ofComposites.isUnchanged(),
    () => restoreResource(composites, ofComposites, null, module),
  );
  const parts: PlannedPart[] = [
    {
      addedBytes: composite.addedBytes,
      encode() {
        const bytes = composite.encode();
        return bytes.length > 0
          ? fieldChunks(stateField.composite, bytes)
          : bytes;
      },
    },
  ];
  for (const [name, versions] of entriesOf({
    original: original.resources,
    visible: visible.resources,
    returned: returned.resources,
  })) {
    const subject = () => `composed resource ${quoted(name, 253)}`;
    const present = checkPresence(versions, bodyOf, subject, module);
    if (present === null) continue;
    const kept = original.resources.get(name);
    const comparison = compare(present);
    if (kept && isUnchanged(present, () => comparison.isUnchanged())) {
      parts.push({ addedBytes: 0, encode: () => [entryBytesOf(kept)] });
      continue;
    }
    parts.push({
      addedBytes: growthOf(present) + (kept ? 0 : Buffer.byteLength(name)),
      resourceName: name,
      encode: () =>
        mapEntryChunks(
          stateField.resources,
          name,
          restoreResource(present, comparison, name, module),
        ),
    });
  }
  return parts;
}

/**
 * Prepares the fields of the context Struct for encoding. Unchanged entries keep the request's
 * bytes.
 */
export function planContext(
  context: Versions<ContextEntries>,
  module: string,
): PlannedPart[] {
  const quick = new QuickCompare();
  return entriesOf(context).flatMap(([key, versions]) => {
    const subject = () => `context key ${quoted(key, 316)}`;
    const present = checkPresence(versions, (entry) => entry, subject, module);
    if (present === null) return [];
    return planEntry(
      present,
      () => sameStruct(present.visible, present.returned, quick),
      () => [
        encodeStruct(
          restoreStruct(present.original, present.returned, subject(), module),
        ),
      ],
    );
  });
}

/**
 * Pairs up the versions of each map entry. Sorted by key, so that the first refusal is
 * deterministic.
 */
function entriesOf({
  original,
  visible,
  returned,
}: Versions<ReadonlyMap<string, Part>>) {
  return [...new Set([...original.keys(), ...returned.keys()])]
    .sort()
    .map((key): [string, Versions<Part | undefined>] => [
      key,
      {
        original: original.get(key),
        visible: visible.get(key),
        returned: returned.get(key),
      },
    ]);
}

/**
 * Returns the versions of a map entry that stays in the response; null = the module removed it.
 * Refuses to overwrite or remove a hidden secret.
 * @param structOf returns the Struct in an entry
 */
function checkPresence(
  { original, visible, returned }: Versions<Part | undefined>,
  structOf: (entry: Part) => Part,
  subject: () => string,
  module: string,
): Versions<Part> | null {
  if (original && !visible) {
    if (returned) throw hiddenSecretError(subject(), module);
    return { original, visible: EMPTY_PART, returned: EMPTY_PART };
  }
  if (returned)
    return {
      original: original ?? EMPTY_PART,
      visible: visible ?? EMPTY_PART,
      returned,
    };
  if (original && hideInStruct(structOf(original)) !== null)
    throw hiddenSecretError(subject(), module);
  return null;
}

/** @param isSame compares the visible version with the returned one */
function planEntry(
  versions: Versions<Part>,
  isSame: () => boolean,
  restore: () => Chunks,
): PlannedPart {
  return isUnchanged(versions, isSame)
    ? { addedBytes: 0, encode: () => chunksOf(versions.original) }
    : { addedBytes: growthOf(versions), encode: restore };
}

function isUnchanged(
  { visible, returned }: Versions<Part>,
  isSame: () => boolean,
): boolean {
  // The comparison may decode the entry, so skip it if the entry has clearly grown.
  const mayBeSame =
    visible !== EMPTY_PART && sizeOf(returned) <= 2 * sizeOf(visible) + 1024;
  return visible === returned || (mayBeSame && isSame());
}

function growthOf({ visible, returned }: Versions<Part>): number {
  return Math.max(0, sizeOf(returned) - sizeOf(visible));
}

/**
 * @param comparison of the visible version and the returned one
 * @param name null = the composite resource
 */
function restoreResource(
  { original, returned }: Versions<Part>,
  comparison: ResourceComparison,
  name: string | null,
  module: string,
): Chunks {
  const subject =
    name === null
      ? "the composite resource"
      : `composed resource ${quoted(name, 253)}`;
  const [before, after] = [readResource(original), readResource(returned)];
  const details = detailsOf(original.bytes, before.connectionDetails);
  const newDetails = detailsOf(returned.bytes, after.connectionDetails);
  if (name !== null && newDetails.size > 0) {
    throw profileRefusal(module, {
      rule: "secret-reference",
      what: `set connection details of ${subject}`,
      fix: "return none",
    });
  }
  if ([...newDetails.keys()].some((key) => details.has(key)))
    throw hiddenSecretError(`the connection details of ${subject}`, module);
  const detailFields = (bytes: Uint8Array, entries: typeof details) =>
    [...entries].flatMap(([key, { start, end }]) =>
      mapEntryChunks(resourceField.connectionDetails, key, [
        bytes.subarray(start, end),
      ]),
    );
  // Without secrets, the visible body is the original one.
  const changesOnlyMetadata =
    !mayHaveSecrets(before.body) && comparison.changesOnlyMetadata();
  const body = changesOnlyMetadata
    ? withReturnedMetadata(before.body, after.body, subject)
    : [encodeStruct(restoreStruct(before.body, after.body, subject, module))];
  return [
    ...encodeResource(body, after.ready),
    ...detailFields(original.bytes, details),
    ...detailFields(returned.bytes, newDetails),
    ...chunksOf({ bytes: original.bytes, pieces: before.unknown }),
  ];
}

/** Keeps the request's bytes of the other fields, so a label costs no decoding of those. */
function withReturnedMetadata(
  original: Part,
  returned: Part,
  subject: string,
): Chunks {
  const kept = [...readContext(original)].filter(([key]) => key !== "metadata");
  const metadata = decodeReturned(returned, subject, (key) =>
    key === "metadata" ? "all" : "none",
  );
  return [
    ...kept.flatMap(([, entry]) => chunksOf(entry)),
    encodeStruct(metadata),
  ];
}

function restoreStruct(
  original: Part,
  returned: Part,
  subject: string,
  module: string,
): JsonObject {
  if (!mayHaveSecrets(original)) return decodeReturned(returned, subject);
  const restored = restoreSecrets(
    decodePart(original, "the request"),
    decodeReturned(returned, subject),
  );
  if (restored === null) throw hiddenSecretError(subject, module);
  return restored;
}

/**
 * Decodes a Struct from the module's response.
 * @throws FunctionError wire-malformed, also for NaN or deep nesting, which are bugs in the module
 */
export function decodeReturned(
  struct: Part,
  subject: string,
  select?: StructRules["select"],
): JsonObject {
  try {
    return decodePart(struct, subject, { select });
  } catch (cause) {
    if (!(cause instanceof FunctionError)) throw cause;
    throw new FunctionError("wire-malformed", cause.message, { cause });
  }
}

function hiddenSecretError(subject: string, module: string) {
  return profileRefusal(module, {
    rule: "hidden-secret",
    what: `overwrote or removed a hidden secret in ${subject}`,
    fix: "return the request's desired state and context unchanged, and use other names for your own",
  });
}
