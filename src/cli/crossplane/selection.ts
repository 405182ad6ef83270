/** Which Composition Crossplane uses for an XR. */
import type { JsonObject } from "@bufbuild/protobuf";

import {
  member,
  objectOrEmpty,
  optionalText,
  path,
  textOrEmpty,
} from "../files/objects/fields.js";
import type {
  KubernetesObject,
  TypeMeta,
} from "../files/objects/kubernetes-object.js";
import { isSameKind } from "./kinds.js";
import { ownFieldsOf, type XrStyle } from "./xr/own-fields.js";

/** A Composition or a CompositionRevision. */
export interface Candidate {
  readonly isRevision?: boolean;
  readonly name: string;
  /** Its `compositeTypeRef`. */
  readonly type: TypeMeta;
  /** Null if they are unknown, in which case any selector matches. */
  readonly labels: ReadonlyMap<string, string> | null;
}

/** Why Crossplane does not use a Composition for an XR. */
export type Mismatch =
  | { readonly kind: "type" }
  | { readonly kind: "reference"; readonly name: string }
  | { readonly kind: "label"; readonly name: string; readonly value: string };

/** @throws FileError file-invalid */
export function candidateOf({
  labels,
  name,
  root,
}: KubernetesObject): Candidate {
  const reference = path(root, "spec", "compositeTypeRef");
  const type = {
    apiVersion: optionalText(member(reference, "apiVersion")),
    kind: optionalText(member(reference, "kind")),
  };
  return { labels, name, type };
}

/**
 * Returns null if Crossplane uses the Composition for the XR. The XR's API version is irrelevant,
 * because Crossplane reads every XR of a kind in one version, whichever version it was exported in.
 */
export function mismatchOf(
  { isRevision = false, labels, name, type }: Candidate,
  xr: JsonObject,
  style?: XrStyle,
): Mismatch | null {
  if (!isSameKind({ ...type }, xr)) return { kind: "type" };
  const own = ownFieldsOf(xr, style);
  const reference =
    own[isRevision ? "compositionRevisionRef" : "compositionRef"];
  const referenced = textOrEmpty(objectOrEmpty(reference)["name"]);
  // Crossplane evaluates the selector only until it has set the reference.
  if (referenced !== "")
    return referenced === name ? null : { kind: "reference", name: referenced };
  if (labels === null) return null;
  const label = unmatchedLabel(
    objectOrEmpty(own["compositionSelector"]),
    labels,
  );
  return label && { kind: "label", ...label };
}

/** Returns the first of a selector's `matchLabels` that the labels lack, or null. */
export function unmatchedLabel(
  { matchLabels }: JsonObject,
  labels: ReadonlyMap<string, string>,
): { name: string; value: string } | null {
  for (const [name, value] of Object.entries(objectOrEmpty(matchLabels)))
    if (labels.get(name) !== value) return { name, value: textOrEmpty(value) };
  return null;
}
