/** Warns about an XR or a pipeline that renders, but that a cluster would reject or not use. */
import { escaped, quoted } from "../../../common/errors.js";
import type { Print } from "../../common/exit-code.js";
import {
  type Field,
  list,
  member,
  objectOrEmpty,
  optionalObject,
  path,
  textOrEmpty,
} from "../../files/fields.js";
import type { RenderInputs } from "../../pipeline/inputs.js";
import { metadataErrors } from "../api-server/metadata.js";
import { MAX_XR_NAME_CHARS } from "../xr/definition.js";
import { ownFieldsOf } from "../xr/own-fields.js";

const STEP_FIELDS = [
  "step",
  "functionRef",
  "function",
  "input",
  "credentials",
  "requirements",
];

export function warnAboutXr(inputs: RenderInputs): void {
  const { composition, isLegacy, pool, xr } = inputs;
  const errors = metadataErrors(objectOrEmpty(xr.object["metadata"]));
  if (xr.name.length > MAX_XR_NAME_CHARS)
    errors.push(
      `metadata.name: expected at most ${MAX_XR_NAME_CHARS} characters, got ${xr.name.length}`,
    );
  for (const error of errors)
    pool.print(`warning: ${xr.root.where}: the API server rejects ${error}`);
  const { compositionRef } = ownFieldsOf(xr.object["spec"], isLegacy);
  const wanted = textOrEmpty(objectOrEmpty(compositionRef)["name"]);
  if (composition !== null && wanted !== "" && wanted !== composition.name)
    pool.print(
      `warning: a cluster would use the Composition ${quoted(wanted)} for this XR, not ${quoted(composition.name)}`,
    );
}

/** @param spec has the `pipeline` of a Composition or Operation */
export function warnAboutSteps(spec: Field, print: Print): void {
  const rejects = ({ where }: Field, reason: string): void => {
    print(`warning: ${escaped(where, 4096)}: a cluster rejects ${reason}`);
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
