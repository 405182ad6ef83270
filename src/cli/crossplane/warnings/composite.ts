/** Warns about the parts of the desired XR that Crossplane ignores or the API server rejects. */
import { isDeepStrictEqual } from "node:util";

import type { JsonObject, JsonValue } from "@bufbuild/protobuf";

import { printable, quoted } from "../../../common/errors.js";
import { Ready, type Resource } from "../../../gen/run_function_pb.js";
import { isJsonObject } from "../../../util/formats/json.js";
import { fieldList, objectOrEmpty, without } from "../../files/fields.js";
import type { RenderInputs } from "../../pipeline/inputs.js";
import { unmetPaths, valueAt } from "../overrides.js";
import { compare } from "../../pipeline/requirements.js";
import { connectionSecretOf } from "../../pipeline/secrets.js";
import { checkStatus } from "../xr/definition.js";
import { dataKeyErrors } from "../api-server/built-in-kinds.js";
import { metadataFieldErrors, preconditionErrors } from "../api-server/metadata.js";

export function warnAboutComposite(
  composite: Resource | undefined,
  inputs: RenderInputs,
): void {
  if (composite === undefined) return;
  const { connectionDetails, ready, resource = {} } = composite;
  const keys = Object.keys(connectionDetails).toSorted(compare);
  const { print } = inputs.pool;
  if (inputs.isOperation) {
    const isSet =
      keys.length > 0 ||
      ready !== Ready.UNSPECIFIED ||
      unmetPaths(resource, undefined, "").length > 0;
    if (isSet)
      print(
        "warning: Crossplane ignores the desired composite resource in an Operation",
      );
    return;
  }
  const warnings = [
    ...fieldWarnings(resource, inputs.observedXr),
    ...statusWarnings(resource["status"] ?? {}, inputs),
    ...connectionWarnings(keys, inputs),
  ];
  for (const warning of warnings) print(`warning: ${warning}`);
  if (keys.length > 0 && inputs.isLegacy)
    print(
      `the XR's connection details are not printed; their keys are ${fieldList(keys)}`,
    );
}

/** Crossplane sends the whole desired XR to the status subresource, which stores only the status. */
function fieldWarnings(desired: JsonObject, observed: JsonObject): string[] {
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
    ...preconditionErrors(metadata, objectOrEmpty(observed["metadata"])),
  ];
  return [
    ...warnings,
    ...errors.map((error) => `the API server rejects the XR's ${error}`),
  ];
}

function statusWarnings(
  status: JsonValue,
  { definition, observedXr, xr }: RenderInputs,
): string[] {
  if (!isJsonObject(status))
    return ["the API server rejects the XR's status: expected an object"];
  const warnings: string[] = [];
  const stored = objectOrEmpty(observedXr["status"]);
  if (hasNewConditions(status["conditions"] ?? [], stored["conditions"]))
    warnings.push(
      "Crossplane never updates a condition from the desired XR's status.conditions: return it in the response's conditions",
    );
  if (definition === null) return warnings;
  const { errors, unknown } = checkStatus(status, stored, xr, definition);
  if (unknown.length > 0)
    warnings.push(
      `the XRD does not declare ${fieldList(unknown)}, so the API server rejects the XR's status: add the missing fields to its schema`,
    );
  for (const error of errors)
    warnings.push(`the API server rejects the XR's ${printable(error, 600)}`);
  return warnings;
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
  { definition, isLegacy, observedXr, xr }: RenderInputs,
): string[] {
  if (keys.length === 0) return [];
  const ignores = (some: readonly string[], reason: string): string =>
    `Crossplane ignores the XR's connection details ${fieldList(some)}: ${reason}`;
  if (!isLegacy) {
    const isGuess = definition === null && xr.namespace === "";
    const advice = isGuess ? ", or pass --xrd if this XR is one" : "";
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
    dataKeyErrors(key).map(
      (error) =>
        `the API server rejects the XR's connection detail ${quoted(key)}: ${error}`,
    ),
  );
  if (filtered.length > 0)
    warnings.push(
      ignores(filtered, "they are not in the XRD's connectionSecretKeys"),
    );
  return warnings;
}
