/** Warns about an XR or a pipeline that renders, but that a cluster would reject or not use. */
import { escaped } from "../../../common/errors.js";
import type { Diagnostics } from "../../common/diagnostics.js";
import {
  type Field,
  list,
  member,
  objectOrEmpty,
  optionalObject,
  path,
} from "../../files/fields.js";
import type { KubernetesObject } from "../../files/kubernetes-object.js";
import {
  DNS_SUBDOMAIN,
  metadataErrors,
  nameErrors,
} from "../api-server/metadata.js";
import { MAX_XR_NAME_CHARS } from "../xr/definition.js";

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
      `metadata.name: expected at most ${MAX_XR_NAME_CHARS} characters, got ${xr.name.length}`,
    );
  for (const error of errors)
    warn({
      code: "xr-invalid",
      message: `${xr.root.where}: the API server rejects ${error}`,
    });
}

/** @param spec has the `pipeline` of a Composition or Operation */
export function warnAboutSteps(spec: Field, { warn }: Diagnostics): void {
  const rejects = ({ where }: Field, reason: string): void => {
    warn({
      code: "step-invalid",
      message: `${escaped(where, 4096)}: a cluster rejects ${reason}`,
    });
  };
  for (const step of list(member(spec, "pipeline"))) {
    for (const name of Object.keys(objectOrEmpty(step.value)))
      if (!STEP_FIELDS.includes(name))
        rejects(member(step, name), "this unknown field");
    const input = member(step, "input");
    const fields = optionalObject(input);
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
