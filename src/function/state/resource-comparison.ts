/** Compares a module's version of a resource with an earlier step's. */
import {
  formatUntrustedPath,
  type PathSegment,
} from "../../admission/index.js";
import { QuickCompare } from "../protobuf/quick-compare.js";
import {
  compareEncoded,
  EMPTY_PART,
  type Part,
  sameStruct,
} from "../protobuf/same-struct.js";
import { maxScannedFields } from "../response/response-fields.js";
import { metadataOf } from "./object-header.js";
import {
  bodyOf,
  readResource,
  sameEncoding,
  sameOtherFields,
} from "./resource.js";
import {
  type ContextEntries,
  readContext,
  resourceIn,
  type State,
} from "./state.js";

/**
 * Returns the comparison of a resource; undefined = one of the states lacks it.
 * @param name null = the composite resource
 */
export type ComparisonOf = (
  name: string | null,
) => ResourceComparison | undefined;

/** All checks of one response share the result, so that each resource is compared once. */
export function compareStates(before: State, after: State): ComparisonOf {
  const quick = new QuickCompare();
  const comparisons = new Map<string | null, ResourceComparison>();
  return (name) => {
    const [old, now] = [resourceIn(before, name), resourceIn(after, name)];
    if (old === undefined || now === undefined) return undefined;
    return comparisons.getOrInsertComputed(
      name,
      () => new ResourceComparison(old, now, quick),
    );
  };
}

/** How two bodies differ. */
interface BodyDifference {
  readonly hasOtherLabels: boolean;
  /** The first changed field of `metadata`, apart from `labels`. */
  readonly inMetadata: readonly PathSegment[] | undefined;
  /** The first changed top-level field, apart from `metadata`. */
  readonly inOtherFields: readonly PathSegment[] | undefined;
}

/**
 * Two versions of a resource. They are decoded only if {@link QuickCompare} cannot compare them, and at most
 * once, because that takes seconds for the largest ones. Every method may throw FunctionError wire-malformed.
 */
export class ResourceComparison {
  readonly #before: Part;
  readonly #after: Part;
  readonly #quick: QuickCompare;
  #changesOnlyLabels: boolean | undefined;
  #difference: BodyDifference | undefined;

  constructor(before: Part, after: Part, quick: QuickCompare) {
    this.#before = before;
    this.#after = after;
    this.#quick = quick;
  }

  /** Whether both have the same body, connection details and ready flag. */
  isUnchanged(): boolean {
    if (sameEncoding(this.#before, this.#after)) return true;
    const [old, now] = [readResource(this.#before), readResource(this.#after)];
    if (old.ready !== now.ready || !sameOtherFields(old, now)) return false;
    const result = compareEncoded(old.body, now.body, this.#quick);
    if (result !== "unclear") return result === "same";
    return !this.#decoded().hasOtherLabels && this.#editedPath() === undefined;
  }

  /** Whether they differ in nothing but `metadata.labels` and the ready flag. */
  changesOnlyLabels(): boolean {
    return (this.#changesOnlyLabels ??= this.#sameExceptLabels());
  }

  /** Whether the bodies differ in nothing but `metadata`. */
  changesOnlyMetadata(): boolean {
    const [old, now] = [bodyOf(this.#before), bodyOf(this.#after)];
    const result = compareEncoded(old, now, this.#quick, "metadata");
    if (result !== "unclear") return result === "same";
    return this.#decoded().inOtherFields === undefined;
  }

  /** Names a field for which {@link changesOnlyLabels} is false. */
  editedField(): string {
    const path = this.#editedPath();
    return path ? formatUntrustedPath(path) : "the connection details";
  }

  #sameExceptLabels(): boolean {
    if (sameEncoding(this.#before, this.#after)) return true;
    const [old, now] = [readResource(this.#before), readResource(this.#after)];
    if (!sameOtherFields(old, now)) return false;
    const [oldMetadata, metadata] = [
      metadataOf(old.body),
      metadataOf(now.body),
    ];
    let result =
      oldMetadata && metadata
        ? compareEncoded(oldMetadata, metadata, this.#quick, "labels")
        : "unclear";
    if (result === "same")
      result = compareEncoded(old.body, now.body, this.#quick, "metadata");
    if (result !== "unclear") return result === "same";
    return this.#editedPath() === undefined;
  }

  #editedPath(): readonly PathSegment[] | undefined {
    const { inMetadata, inOtherFields } = this.#decoded();
    return inMetadata ?? inOtherFields;
  }

  #decoded(): BodyDifference {
    return (this.#difference ??= differenceBetween(
      bodyOf(this.#before),
      bodyOf(this.#after),
      this.#quick,
    ));
  }
}

function differenceBetween(
  before: Part,
  after: Part,
  quick: QuickCompare,
): BodyDifference {
  const fields = changedKeys(before, after, quick, "metadata");
  const inOtherFields = fields.length > 0 ? fields.slice(0, 1) : undefined;
  const [old, now] = [metadataOf(before), metadataOf(after)];
  if (old === null || now === null) {
    const metadataEntry = (body: Part) =>
      entriesOf(body).get("metadata") ?? EMPTY_PART;
    const isSame = sameStruct(
      metadataEntry(before),
      metadataEntry(after),
      quick,
    );
    return {
      hasOtherLabels: false,
      inMetadata: isSame ? undefined : ["metadata"],
      inOtherFields,
    };
  }
  const keys = changedKeys(old, now, quick);
  const key = keys.find((one) => one !== "labels");
  return {
    hasOtherLabels: keys.includes("labels"),
    inMetadata: key === undefined ? undefined : ["metadata", key],
    inOtherFields,
  };
}

/** Lists the keys of two Structs whose values differ, sorted. */
function changedKeys(
  before: Part,
  after: Part,
  quick: QuickCompare,
  ignoredKey?: string,
): string[] {
  const [old, now] = [entriesOf(before), entriesOf(after)];
  return [...new Set([...old.keys(), ...now.keys()])].sort().filter((key) => {
    if (key === ignoredKey) return false;
    const [one, other] = [old.get(key), now.get(key)];
    return !one || !other || !sameStruct(one, other, quick);
  });
}

function entriesOf(struct: Part): ContextEntries {
  return readContext(struct, maxScannedFields);
}
