/** Warns about an XR or a pipeline that renders, but that a cluster would reject or not use. */
import type { JsonObject } from "@bufbuild/protobuf";

import { INPUT_FIELDS } from "../../../admission/index.js";
import { escaped } from "../../../common/errors.js";
import type { Diagnostics } from "../../common/diagnostics.js";
import {
  type Field,
  list,
  member,
  objectOrEmpty,
  optionalObject,
  path,
} from "../../files/objects/fields.js";
import type { KubernetesObject } from "../../files/objects/kubernetes-object.js";
import { isWasmInput } from "../../files/objects/steps.js";
import { fieldError } from "../api-server/field-error.js";
import {
  DNS_SUBDOMAIN,
  metadataErrors,
  nameErrors,
} from "../api-server/metadata.js";
import { MAX_XR_NAME_CHARS } from "../xr/definition.js";
import { xrPathWarnings } from "./xr-paths.js";

const STEP_FIELDS = [
  "step",
  "functionRef",
  "function",
  "input",
  "credentials",
  "requirements",
];

export function warnAboutXr(xr: KubernetesObject, { warn }: Diagnostics): void {
  const metadata = objectOrEmpty(xr.object["metadata"]);
  const errors = [
    ...nameErrors(metadata, DNS_SUBDOMAIN),
    ...metadataErrors(metadata),
  ];
  if (xr.name.length > MAX_XR_NAME_CHARS)
    errors.push(
      fieldError(
        "metadata.name",
        `expected at most ${MAX_XR_NAME_CHARS} characters, got ${xr.name.length}`,
      ),
    );
  for (const error of errors)
    warn({
      code: "xr-invalid",
      message: `${xr.root.where}: the API server rejects ${error.message}`,
    });
}

/** The fields of an Input that a step has beside `input`, usually through wrong indentation. */
export function misplacedFields(step: JsonObject): string[] {
  return INPUT_FIELDS.filter((name) => Object.hasOwn(step, name));
}

/**
 * @param spec has the `pipeline` of a Composition or Operation
 * @param xrSchema null if it is unknown
 */
export function warnAboutSteps(
  spec: Field,
  xrSchema: JsonObject | null,
  { warn }: Diagnostics,
): void {
  const rejects = ({ where }: Field, reason: string): void => {
    warn({
      code: "step-invalid",
      message: `${escaped(where, 4096)}: a cluster rejects ${reason}`,
    });
  };
  for (const step of list(member(spec, "pipeline"))) {
    const written = objectOrEmpty(step.value);
    const misplaced = misplacedFields(written);
    for (const name of Object.keys(written)) {
      if (misplaced.includes(name))
        rejects(member(step, name), "this unknown field: move it into input");
      else if (!STEP_FIELDS.includes(name))
        rejects(member(step, name), "this unknown field");
    }
    const input = member(step, "input");
    const fields = optionalObject(input);
    if (fields !== null && xrSchema !== null && isWasmInput(fields))
      for (const { code, message } of xrPathWarnings(fields, [xrSchema]))
        warn({ code, message: `${input.where}.${message}` });
    if (fields !== null && !(fields["apiVersion"] && fields["kind"]))
      rejects(input, "an input without apiVersion and kind");
    for (const selector of list(
      path(step, "requirements", "requiredResources"),
    )) {
      const { matchLabels, name } = objectOrEmpty(selector.value);
      if (matchLabels !== undefined && name !== undefined)
        rejects(selector, "a selector with both name and matchLabels");
    }
  }
}
