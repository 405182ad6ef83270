import type { JsonObject, JsonValue } from "@bufbuild/protobuf";

import { escaped } from "../../../common/errors.js";
import { FileError } from "../../files/error.js";
import {
  objectOrEmpty,
  textOrEmpty,
  without,
} from "../../files/objects/fields.js";
import {
  type KubernetesObject,
  type TypeMeta,
  withObject,
} from "../../files/objects/kubernetes-object.js";

const CLAIM_ONLY_FIELDS = [
  "compositeDeletePolicy",
  "publishConnectionDetailsTo",
  "resourceRef",
  "writeConnectionSecretToRef",
];

/** Crossplane sets these on a claim's XR. */
export const CLAIM_LABELS = [
  "crossplane.io/claim-name",
  "crossplane.io/claim-namespace",
];

/** The labels and annotations that Crossplane does not copy from a claim to its XR. */
const RESERVED_KEY = /^[^/]*(?:kubernetes|k8s)\.io(?:\/|$)/u;

/**
 * Whether an object looks like a claim of an XR type: it is in the same group, and either its
 * `resourceRef` has the XR's kind or its own kind is the XR's kind without the X prefix.
 */
export function isClaimOf(
  { apiVersion, kind, object }: KubernetesObject,
  composite: TypeMeta,
): boolean {
  const [group = ""] = apiVersion.split("/");
  return (
    composite.apiVersion.startsWith(`${group}/`) &&
    [`X${kind}`, referenceOf(object)["kind"]].includes(composite.kind)
  );
}

/**
 * The error for a claim that was passed instead of its XR.
 * @param kind the XR's kind
 */
export function claimRefusal(claim: KubernetesObject, kind: string): FileError {
  const name = boundXrName(claim);
  const advice =
    name === ""
      ? "`crossplane xr generate` converts a claim to one"
      : `give the ${escaped(`${kind} ${name}`)} that its spec.resourceRef names`;
  return new FileError(
    "file-invalid",
    `${claim.root.where}: expected the composite resource, of kind ${escaped(kind)}, got its claim, of kind ${escaped(claim.kind)}: ${advice}`,
  );
}

/**
 * Returns what Crossplane's `ServerSideCompositeSyncer` applies to a claim's XR. Nulls and absent labels
 * stay, because they decide what an apply removes from the claim.
 */
export function xrOfClaim(
  claim: KubernetesObject,
  stored: KubernetesObject,
): KubernetesObject {
  const { apiVersion, kind, name } = stored;
  const { annotations, labels } = objectOrEmpty(claim.object["metadata"]);
  const storedName = [...stored.annotations].filter(
    ([key]) => key === "crossplane.io/external-name",
  );
  const copied = (map: JsonValue | undefined) =>
    Object.fromEntries(
      Object.entries(objectOrEmpty(map)).filter(
        ([key]) => !RESERVED_KEY.test(key),
      ),
    );
  return withObject(claim, {
    apiVersion,
    kind,
    metadata: {
      name,
      ...(labels !== undefined && { labels: labels && copied(labels) }),
      annotations: {
        ...copied(annotations),
        ...Object.fromEntries(storedName),
      },
    },
    spec: CLAIM_ONLY_FIELDS.reduce(
      without,
      objectOrEmpty(claim.object["spec"]),
    ),
  });
}

/** The name of a claim's XR, or "" if it has none yet. */
export function boundXrName({ object }: KubernetesObject): string {
  return textOrEmpty(referenceOf(object)["name"]);
}

function referenceOf(claim: JsonObject): JsonObject {
  return objectOrEmpty(objectOrEmpty(claim["spec"])["resourceRef"]);
}
