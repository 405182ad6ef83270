import { isJsonObject, type JsonObject, type JsonValue } from "../util/json.js";

/** A step from an object to a field's value, or from a list to the element at an index. */
export type PathSegment = string | number;

/** What is at a path. */
export type FieldLookup =
  | { readonly kind: "found"; readonly value: JsonValue }
  /** `at` is the index of the segment that leads nowhere. */
  | { readonly kind: "missing"; readonly at: number };

/** The observed composite resource (XR), read field by field: it may be large. */
export interface CompositeResource {
  /** Whether there is one: an Operation has none. */
  readonly exists: boolean;
  /** `metadata.namespace`, "" when there is none. */
  readonly namespace: string;
  /** `kind`, "" when there is none. */
  readonly kind: string;
  /** What a tenant wrote and Crossplane made it from; empty texts when there is no such thing. */
  readonly claim: Claim;
  /** Own fields only. A field set to null is found. */
  field(path: readonly PathSegment[]): FieldLookup;
}

/** The claim of a composite resource, as `spec.claimRef` names it. */
export interface Claim {
  readonly namespace: string;
  readonly kind: string;
}

/**
 * Reads the claim of a composite resource. One with a namespace has none: it was made by whoever may
 * write there, and a `claimRef` in it is that author's own text, which may name any tenant.
 */
export function claimOf(
  xr: Pick<CompositeResource, "namespace" | "field">,
): Claim {
  const read = (name: string) =>
    xr.namespace === "" ? textOf(xr.field(["spec", "claimRef", name])) : "";
  return { namespace: read("namespace"), kind: read("kind") };
}

/** The namespace of a composite resource or else of its claim; "" when there is none. */
export function tenantNamespaceOf(xr: CompositeResource): string {
  return xr.namespace || xr.claim.namespace;
}

/** A composite resource that is in memory as a whole; undefined = there is none. */
export function compositeFromJson(
  xr: JsonObject | undefined,
): CompositeResource {
  const field = (path: readonly PathSegment[]) => lookUp(xr ?? {}, path);
  const namespace = textOf(field(["metadata", "namespace"]));
  return {
    exists: xr !== undefined,
    namespace,
    kind: textOf(field(["kind"])),
    claim: claimOf({ namespace, field }),
    field,
  };
}

/** The text that was found; "" for what is missing or no text. */
export function textOf(lookup: FieldLookup): string {
  const value = lookup.kind === "found" ? lookup.value : "";
  return typeof value === "string" ? value : "";
}

function lookUp(root: JsonValue, path: readonly PathSegment[]): FieldLookup {
  let value = root;
  for (const [at, segment] of path.entries()) {
    const next = child(value, segment);
    if (next === undefined) return { kind: "missing", at };
    value = next;
  }
  return { kind: "found", value };
}

function child(value: JsonValue, segment: PathSegment): JsonValue | undefined {
  if (typeof segment === "number")
    return Array.isArray(value) ? (value[segment] as JsonValue) : undefined;
  if (!isJsonObject(value) || !Object.hasOwn(value, segment)) return undefined;
  return value[segment];
}
