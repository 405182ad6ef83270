/** Compares a module's version of a resource with an earlier step's. */
import {
  formatUntrustedPath,
  type PathSegment,
} from "../../admission/index.js";
import { QuickCompare } from "../protobuf/quick-compare.js";
import { compareEncoded, type Part } from "../protobuf/same-struct.js";
import { maxScannedFields } from "../response/response-fields.js";
import { metadataOf } from "../state/object-header.js";
import {
  bodyOf,
  readResource,
  sameEncoding,
  sameOtherFields,
} from "../state/resource.js";
import { readContext, resourceIn, type State } from "../state/state.js";
import { contextChanges } from "./context.js";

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
    ));
  }
}

function differenceBetween(before: Part, after: Part): BodyDifference {
  const [old, now] = [metadataOf(before), metadataOf(after)];
  const isMetadata = (key: string) => key === "metadata";
  const [other] = changedKeys(before, after, (key) => !isMetadata(key));
  const inOtherFields = other === undefined ? undefined : [other];
  if (old === null || now === null) {
    const isChanged = changedKeys(before, after, isMetadata).length > 0;
    const inMetadata = isChanged ? ["metadata"] : undefined;
    return { hasOtherLabels: false, inMetadata, inOtherFields };
  }
  const keys = changedKeys(old, now, () => true);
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
  isCompared: (key: string) => boolean,
): string[] {
  const entriesOf = (struct: Part) =>
    new Map(
      [...readContext(struct, maxScannedFields)].filter(([key]) =>
        isCompared(key),
      ),
    );
  return contextChanges(entriesOf(before), entriesOf(after)).map(
    ({ key }) => key,
  );
}
