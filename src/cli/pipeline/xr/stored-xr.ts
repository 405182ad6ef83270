import type { JsonObject, JsonValue } from "@bufbuild/protobuf";

import {
  objectOrEmpty,
  optionalText,
  path,
  without,
} from "../../files/fields.js";
import type { KubernetesObject } from "../../files/kubernetes-object.js";
import { asWritten } from "../../files/rounded.js";
import {
  condition,
  printed,
  RECONCILED,
  storedConditions,
  withConditions,
} from "./conditions.js";
import { COMPOSITE_LABEL } from "../../../function/index.js";
import { referencesTo, rootNameOf, uidOf } from "./identity.js";
import { ownFieldsOf, withOwnFields } from "./own-fields.js";
import type { FoundXr } from "./read-xr.js";

const FINALIZER = "composite.apiextensions.crossplane.io";
const PAUSED_ANNOTATION = "crossplane.io/paused";

export interface XrInputs extends FoundXr {
  /** Null for an Operation, and for a module that runs alone. */
  readonly composition: KubernetesObject | null;
  /** The composed resources, by their names in the pipeline. */
  readonly observed: ReadonlyMap<string, KubernetesObject>;
}

/** Why Crossplane runs no pipeline for a composite resource; null = it does. */
export function idleState(xr: JsonObject): "paused" | "deleting" | null {
  const { annotations, deletionTimestamp } = objectOrEmpty(xr["metadata"]);
  if (objectOrEmpty(annotations)[PAUSED_ANNOTATION] === "true") return "paused";
  return (deletionTimestamp ?? null) === null ? null : "deleting";
}

/** The composite resource as functions see it, with what a cluster and Crossplane have added by then. */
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
      spec: withComposition(stored["spec"], composition, isLegacy, uidOf(xr)),
    }),
  };
}

/** Adds the fields that Crossplane sets when it has selected a Composition. */
function withComposition(
  spec: JsonValue | undefined,
  { name, root }: KubernetesObject,
  isLegacy: boolean,
  uid: string,
): JsonObject {
  const own = ownFieldsOf(spec, isLegacy);
  const namespace = optionalText(
    path(root, "spec", "writeConnectionSecretsToNamespace"),
  );
  const needsSecret =
    isLegacy && namespace !== "" && !own["writeConnectionSecretToRef"];
  return withOwnFields(spec, isLegacy, {
    compositionRef: { name },
    compositionUpdatePolicy: own["compositionUpdatePolicy"] ?? "Automatic",
    ...(needsSecret && {
      writeConnectionSecretToRef: { name: uid, namespace },
    }),
  });
}

/** A composite resource whose pipeline Crossplane does not run. */
export interface IdleXr {
  /** What Crossplane leaves it as. */
  readonly object: JsonObject;
  readonly reason: string;
}

/** What comes of a composite resource that is being deleted, or paused; null = Crossplane runs its pipeline. */
export function idleXr(inputs: XrInputs): IdleXr | null {
  const { xr } = inputs;
  const state = idleState(xr.object);
  if (state === null) return null;
  const written = { ...xr, object: asWritten(xr) };
  const stored = storedXr({ ...inputs, xr: written });
  const metadata = objectOrEmpty(stored["metadata"]);
  const status = objectOrEmpty(stored["status"]);
  const left = (reason: string, conditions: readonly JsonObject[]): IdleXr => ({
    object: {
      ...stored,
      metadata: without(metadata, "managedFields"),
      status: {
        ...status,
        conditions: printed(
          withConditions(status["conditions"], conditions, metadata),
        ),
      },
    },
    reason: `${xr.kind} ${xr.name} ${reason}`,
  });
  if (state === "paused") {
    const message =
      "Reconciliation (including deletion) is paused via the pause annotation";
    return left(`is paused by its annotation ${PAUSED_ANNOTATION}`, [
      condition("Synced", "False", "ReconcilePaused", message),
    ]);
  }
  return left("is being deleted, as its metadata.deletionTimestamp says", [
    condition("Ready", "False", "Deleting"),
    RECONCILED,
  ]);
}

/** The composite resource as a cluster has it when Crossplane turns to it. */
function storedXr({ xr, isLegacy, observed }: XrInputs): JsonObject {
  const { object } = xr;
  const metadata = objectOrEmpty(object["metadata"]);
  const status = objectOrEmpty(object["status"]);
  const existing = [...observed.values()]
    .filter(({ name }) => name !== "")
    .map((resource) => resource.object);
  return {
    ...object,
    // The version is what `crossplane render` has, which knows no cluster either.
    metadata: { ...metadata, uid: uidOf(xr), resourceVersion: "999" },
    ...(existing.length > 0 && {
      spec: withOwnFields(object["spec"], isLegacy, {
        resourceRefs: referencesTo(existing, xr),
      }),
    }),
    status: { ...status, conditions: storedConditions(object) },
  };
}
