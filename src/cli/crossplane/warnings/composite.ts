/** Warns about the parts of the desired XR that Crossplane ignores or the API server rejects. */
import { isDeepStrictEqual } from "node:util";

import type { JsonObject, JsonValue } from "@bufbuild/protobuf";

import { printable, quoted } from "../../../common/errors.js";
import { Ready, type Resource } from "../../../gen/run_function_pb.js";
import { isJsonObject } from "../../../util/formats/json.js";
import {
  type Diagnostics,
  type Warning,
  withCode,
} from "../../common/diagnostics.js";
import { withSortedKeys } from "../../common/rearrange-keys.js";
import {
  fieldList,
  objectOrEmpty,
  without,
} from "../../files/objects/fields.js";
import { dataKeyErrors } from "../api-server/built-in-kinds.js";
import { allErrors } from "../api-server/embedded-resource.js";
import { type FieldError, fieldError } from "../api-server/field-error.js";
import {
  emptyVersionErrors,
  metadataFieldErrors,
  preconditionErrors,
} from "../api-server/metadata.js";
import { uncheckedNote } from "../api-server/structural-schema.js";
import { connectionSecretOf } from "../connection-secret.js";
import { unmetPaths, valueAt } from "../overrides.js";
import type { Reconcile } from "../reconcile.js";
import { checkStatus } from "../xr/definition.js";

export function warnAboutComposite(
  composite: Resource | undefined,
  reconcile: Reconcile,
  diagnostics: Diagnostics,
): void {
  if (composite === undefined) return;
  const { connectionDetails, ready, resource = {} } = withSortedKeys(composite);
  const keys = Object.keys(connectionDetails);
  const { warn } = diagnostics;
  if (reconcile.isOperation) {
    const isSet =
      keys.length > 0 ||
      ready !== Ready.UNSPECIFIED ||
      unmetPaths(resource, undefined, "").length > 0;
    if (isSet)
      warn({
        code: "field-ignored",
        message:
          "Crossplane ignores the desired composite resource in an Operation",
      });
    return;
  }
  fieldWarnings(resource, reconcile.observedXr).forEach(warn);
  warnAboutStatus(resource["status"] ?? {}, reconcile, diagnostics);
  connectionWarnings(keys, reconcile).forEach(warn);
}

/** Crossplane sends the whole desired XR to the status subresource, which stores only the status. */
function fieldWarnings(desired: JsonObject, observed: JsonObject): Warning[] {
  const ignored = unmetPaths(without(desired, "status"), observed, "");
  const warnings =
    ignored.length === 0
      ? []
      : [
          `Crossplane ignores the desired XR's ${fieldList(ignored)}: a function can set only the XR's status`,
        ];
  // Crossplane replaces these fields before it sends the XR.
  const metadata = ["name", "namespace", "uid"].reduce(
    without,
    objectOrEmpty(desired["metadata"]),
  );
  const errors = [
    ...metadataFieldErrors(metadata),
    ...emptyVersionErrors(metadata),
    ...preconditionErrors(metadata, objectOrEmpty(observed["metadata"])),
  ];
  return [...withCode("field-ignored", warnings), ...errors.map(rejection)];
}

function rejection({ fields, message }: FieldError): Warning {
  return statusRejected(
    fields,
    `the API server rejects the XR's ${printable(message, 600)}`,
  );
}

function statusRejected(fields: readonly string[], message: string): Warning {
  const failure = { resources: [], fields, isBeforeApply: false };
  return { code: "status-rejected", message, failure };
}

function warnAboutStatus(
  status: JsonValue,
  { definition, observedXr, xr }: Reconcile,
  { note, warn }: Diagnostics,
): void {
  if (!isJsonObject(status)) {
    warn(rejection(fieldError("status", "expected an object")));
    return;
  }
  const stored = objectOrEmpty(observedXr["status"]);
  if (hasNewConditions(status["conditions"] ?? [], stored["conditions"]))
    warn({
      code: "field-ignored",
      message:
        "Crossplane never updates a condition from the desired XR's status.conditions: return it in the response's conditions",
    });
  if (definition === null) return;
  const checked = checkStatus(status, stored, xr, definition);
  const { dropped, unchecked, unknown } = checked;
  if (unknown.length > 0)
    warn(
      statusRejected(
        unknown,
        `the XRD does not declare ${fieldList(unknown)}, so the API server rejects the XR's status: add the missing fields to its schema`,
      ),
    );
  if (dropped.length > 0)
    warn({
      code: "field-pruned",
      message: `the XRD does not declare ${fieldList(dropped)}, so the API server does not store that part of the XR's status`,
    });
  allErrors(checked).map(rejection).forEach(warn);
  if (unchecked.length > 0) note(uncheckedNote("the XR", unchecked));
}

/** Conditions that a function only copied from the observed XR are harmless. */
function hasNewConditions(
  desired: JsonValue,
  stored: JsonValue | undefined,
): boolean {
  const known = Array.isArray(stored) ? stored : [];
  return (
    !Array.isArray(desired) ||
    desired.some((one) => !known.some((other) => isDeepStrictEqual(one, other)))
  );
}

function connectionWarnings(
  keys: readonly string[],
  { definition, isLegacy, mayBeLegacy, observedXr }: Reconcile,
): Warning[] {
  if (keys.length === 0) return [];
  const ignores = (some: readonly string[], reason: string): Warning => ({
    code: "field-ignored",
    message: `Crossplane ignores the XR's connection details ${fieldList(some)}: ${reason}`,
  });
  if (!isLegacy) {
    const advice = mayBeLegacy ? ", or pass --xrd if this XR is one" : "";
    return [
      ignores(keys, `only a legacy XR has them; compose a Secret${advice}`),
    ];
  }
  if (connectionSecretOf({ namespace: "", object: observedXr }) === null)
    return [
      ignores(
        keys,
        "the XR has no spec.writeConnectionSecretToRef, and the Composition has no writeConnectionSecretsToNamespace",
      ),
    ];
  const allowed = valueAt(definition?.object, ["spec", "connectionSecretKeys"]);
  const filtered = keys.filter(
    (key) =>
      Array.isArray(allowed) && allowed.length > 0 && !allowed.includes(key),
  );
  const warnings = keys.flatMap((key) =>
    dataKeyErrors(key).map((error) =>
      rejection(fieldError(`connection detail ${quoted(key)}`, error)),
    ),
  );
  if (filtered.length > 0)
    warnings.push(
      ignores(filtered, "they are not in the XRD's connectionSecretKeys"),
    );
  return warnings;
}
