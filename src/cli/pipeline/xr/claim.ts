import type { JsonObject } from "@bufbuild/protobuf";

import { escaped } from "../../../common/errors.js";
import { FileError } from "../../files/error.js";
import { objectOrEmpty, textOrEmpty } from "../../files/fields.js";
import type { KubernetesObject } from "../../files/kubernetes-object.js";

/** What a Composition is for. */
export interface CompositeType {
  readonly apiVersion: string;
  readonly kind: string;
}

/**
 * Whether an object that no Composition is for is a claim of what one is for: it refers to such a composite
 * resource, or is called as they are without the X.
 */
export function isClaimOf(
  { apiVersion, kind, object }: KubernetesObject,
  composite: CompositeType,
): boolean {
  const [group = ""] = apiVersion.split("/");
  return (
    composite.apiVersion.startsWith(`${group}/`) &&
    [`X${kind}`, referenceOf(object)["kind"]].includes(composite.kind)
  );
}

/**
 * What to say of a claim where its composite resource is meant.
 * @param kind of the composite resource
 */
export function claimRefusal(claim: KubernetesObject, kind: string): FileError {
  const name = textOrEmpty(referenceOf(claim.object)["name"]);
  const advice =
    name === ""
      ? "`crossplane xr generate` converts a claim to one"
      : `give the ${escaped(`${kind} ${name}`)} that its spec.resourceRef names`;
  return new FileError(
    "file-invalid",
    `${claim.root.where}: expected the composite resource, of kind ${escaped(kind)}, got its claim, of kind ${escaped(claim.kind)}: ${advice}`,
  );
}

function referenceOf(claim: JsonObject): JsonObject {
  return objectOrEmpty(objectOrEmpty(claim["spec"])["resourceRef"]);
}
