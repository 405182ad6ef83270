import type { JsonObject } from "@bufbuild/protobuf";

import {
  objectOrEmpty,
  optionalText,
  path,
  without,
} from "../../files/objects/fields.js";
import type { KubernetesObject } from "../../files/objects/kubernetes-object.js";
import { withExactIntegers } from "../../files/objects/rounded.js";
import {
  condition,
  DELETING,
  RECONCILED,
  storedConditions,
  withConditions,
  withFixedTimes,
} from "./conditions.js";
import { COMPOSITE_LABEL } from "../../../function/index.js";
import {
  referencesTo,
  rootNameOf,
  storedReferences,
  uidOf,
} from "./identity.js";
import {
  DEFAULT_UPDATE_POLICY,
  type FoundXr,
  ownFieldsOf,
  styleOf,
  withOwnFields,
  type XrStyle,
} from "./own-fields.js";
import { hasPipelineDeletion, isDeleting } from "./deletion.js";

const FINALIZER = "composite.apiextensions.crossplane.io";
export const PAUSED_ANNOTATION = "crossplane.io/paused";

export interface XrInputs extends FoundXr {
  /** Null for an Operation, and for a module that runs without a Composition. */
  readonly composition: KubernetesObject | null;
  /** The composed resources, by their names in the pipeline. */
  readonly observed: ReadonlyMap<string, KubernetesObject>;
}

/** Returns why Crossplane skips an XR's pipeline, or null if it runs the pipeline. */
export function idleState(
  xr: JsonObject,
  composition: KubernetesObject | null,
  style: XrStyle = styleOf(xr),
): "paused" | "deleting" | null {
  const { annotations } = objectOrEmpty(xr["metadata"]);
  if (objectOrEmpty(annotations)[PAUSED_ANNOTATION] === "true") return "paused";
  return isDeleting(xr) && !hasPipelineDeletion(xr, composition, style)
    ? "deleting"
    : null;
}

/**
 * Returns the XR as functions see it, with the fields that the API server and Crossplane add before
 * the pipeline runs.
 */
export function observedXr(inputs: XrInputs): JsonObject {
  const { xr, composition, isLegacy } = inputs;
  const stored = storedXr(inputs);
  const metadata = objectOrEmpty(stored["metadata"]);
  const { finalizers, labels } = metadata;
  return {
    ...stored,
    metadata: {
      ...metadata,
      finalizers: [
        ...new Set([
          ...(Array.isArray(finalizers) ? finalizers : []),
          FINALIZER,
        ]),
      ],
      labels: {
        ...objectOrEmpty(labels),
        [COMPOSITE_LABEL]: rootNameOf(xr),
      },
    },
    ...(composition !== null && {
      spec: withComposition(stored, composition, isLegacy, uidOf(xr)),
    }),
  };
}

/** Adds the fields that Crossplane sets when it has selected a Composition. */
function withComposition(
  xr: JsonObject,
  { name, root }: KubernetesObject,
  isLegacy: boolean,
  uid: string,
): JsonObject {
  const own = ownFieldsOf(xr, { isLegacy });
  const namespace = optionalText(
    path(root, "spec", "writeConnectionSecretsToNamespace"),
  );
  const needsSecret =
    isLegacy && namespace !== "" && !own["writeConnectionSecretToRef"];
  return withOwnFields(xr["spec"], isLegacy, {
    compositionRef: { name },
    compositionUpdatePolicy:
      own["compositionUpdatePolicy"] ?? DEFAULT_UPDATE_POLICY,
    ...(needsSecret && {
      writeConnectionSecretToRef: { name: uid, namespace },
    }),
  });
}

/** An XR whose pipeline Crossplane skips. */
export interface IdleXr {
  /** The XR after the reconcile. */
  readonly object: JsonObject;
  readonly reason: string;
}

/**
 * Returns the result of reconciling a paused or deleted XR, or null if Crossplane runs its
 * pipeline.
 */
export function idleXr(inputs: XrInputs): IdleXr | null {
  const { xr } = inputs;
  const state = idleState(xr.object, inputs.composition, inputs);
  if (state === null) return null;
  const written = { ...xr, object: withExactIntegers(xr) };
  const stored = storedXr({ ...inputs, xr: written });
  const metadata = objectOrEmpty(stored["metadata"]);
  const status = objectOrEmpty(stored["status"]);
  const reconciled = (
    reason: string,
    conditions: readonly JsonObject[],
  ): IdleXr => ({
    object: {
      ...stored,
      metadata: without(metadata, "managedFields"),
      status: {
        ...status,
        conditions: withFixedTimes(
          withConditions(status["conditions"], conditions, metadata),
        ),
      },
    },
    reason: `${xr.kind} ${xr.name} ${reason}`,
  });
  if (state === "paused") {
    const message =
      "Reconciliation (including deletion) is paused via the pause annotation";
    return reconciled(`is paused by its annotation ${PAUSED_ANNOTATION}`, [
      condition("Synced", "False", "ReconcilePaused", message),
    ]);
  }
  return reconciled("is being deleted (metadata.deletionTimestamp is set)", [
    DELETING,
    RECONCILED,
  ]);
}

/** Returns the XR as a cluster stores it at the start of a reconcile. */
function storedXr(inputs: XrInputs): JsonObject {
  const { xr, isLegacy, observed } = inputs;
  const { object } = xr;
  const metadata = objectOrEmpty(object["metadata"]);
  const status = objectOrEmpty(object["status"]);
  const existing = [...observed.values()]
    .filter(({ name }) => name !== "")
    .map((resource) => resource.object);
  return {
    ...object,
    // `crossplane render` uses the same placeholder resourceVersion.
    metadata: { ...metadata, uid: uidOf(xr), resourceVersion: "999" },
    ...(existing.length > 0 &&
      storedReferences(inputs) === null && {
        spec: withOwnFields(object["spec"], isLegacy, {
          resourceRefs: referencesTo(existing, xr),
        }),
      }),
    status: { ...status, conditions: storedConditions(object) },
  };
}
