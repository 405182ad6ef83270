import type { JsonValue } from "@bufbuild/protobuf";

import { printable } from "../../../../common/errors.js";
import type { Side } from "../sides.js";

/** One difference between two responses. */
export interface Difference {
  readonly part:
    | "resource"
    | "composite"
    | "results"
    | "conditions"
    | "requirements"
    | "context"
    | "output"
    | "meta"
    | "unknown";
  /**
   * A composed resource's name in the pipeline, and its kind; null for the other parts of a
   * response.
   */
  readonly name: string | null;
  readonly kind: string | null;
  /** A field path such as `spec.forProvider.region`; "" = the whole resource. */
  readonly field: string;
  /** The keys and indexes of which `field` consists. */
  readonly path: readonly (number | string)[];
  readonly change: "added" | "changed" | "removed";
  /**
   * Undefined if the value is absent from that module's response, or if a whole resource differs.
   */
  readonly old: JsonValue | undefined;
  readonly new: JsonValue | undefined;
  /** True for Secret data and connection details, which reports must mask. */
  readonly isSecret: boolean;
  /** How a varying field differs. Its values are undefined if they are random. */
  readonly reason?: string;
  /** The list that contains the field, if both versions have its items in different orders. */
  readonly reorderedList?: string;
  /** The compared step, if only its own response has the difference, and the pipeline's does not. */
  readonly step?: string;
  /** What could still show that the difference is due to chance. */
  readonly needs?: "calls" | "restarts" | undefined;
}

/** A field that differs between one side's own responses to the same request. */
export interface UnstableField
  extends FieldLocation, Pick<Difference, "needs"> {
  /** `name` is a composed resource's name in the pipeline, and `order` that of a list's items. */
  readonly varies: "name" | "order" | "presence" | "value";
  readonly sides: readonly Side[];
  /**
   * With `order` and `time`, the sides are the same. `--allow-generated` accepts `generated`. The
   * others are inconclusive.
   */
  readonly cause: "order" | "time" | "generated" | "startup" | "unknown";
}

export type FieldLocation = Pick<
  Difference,
  "field" | "kind" | "name" | "part" | "path"
>;

/**
 * Pseudo-fields for a resource's readiness and connection details. No real field path has this
 * form.
 */
export const READY = "(ready)";
export const CONNECTION_DETAILS = "(connection details)";

/** A human-readable label for the object that differs, such as `bucket (Bucket)` or `context`. */
export function subjectLabel({
  kind,
  name,
  part,
}: Pick<FieldLocation, "kind" | "name" | "part">): string {
  return `${name ?? part}${kind === null ? "" : ` (${kind})`}`;
}

/** The object and the field that differ, escaped for a message. */
export function fieldLabel(location: FieldLocation): string {
  return printable(`${subjectLabel(location)} ${location.field}`.trim(), 200);
}

/** Returns `differences` without those that also occur, with the same values, in `others`. */
export function except(
  differences: readonly Difference[],
  others: readonly Difference[],
): Difference[] {
  const known = new Set(others.map((one) => JSON.stringify(one)));
  return differences.filter((one) => !known.has(JSON.stringify(one)));
}
