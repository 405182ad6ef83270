/** Checks an Input's XR field paths against `--xrd`, or else the XRDs among the validated files. */
import { xrPathWarnings } from "../crossplane/warnings/xr-paths.js";
import {
  referenceableVersion,
  storedSchema,
} from "../crossplane/xr/definition.js";
import { unlessInvalid } from "../files/error.js";
import {
  type Field,
  objectOrEmpty,
  path,
  text,
} from "../files/objects/fields.js";
import {
  type KubernetesObject,
  parseManifest,
  type TypeMeta,
} from "../files/objects/kubernetes-object.js";
import { unpackLists } from "../files/objects/lists.js";
import type { FoundInput } from "../files/objects/steps.js";
import type { Warning } from "./warning.js";

export function findDefinitions(documents: readonly Field[]): Field[] {
  return unpackLists(documents).filter(
    ({ value }) =>
      objectOrEmpty(value)["kind"] === "CompositeResourceDefinition",
  );
}

/**
 * @param given the XRD of `--xrd`, which also applies to standalone Inputs
 * @param found the XRDs in the files
 * @throws FileError file-invalid if `given` is malformed
 */
export function definitionWarnings(
  { input, step }: FoundInput,
  given: KubernetesObject | null,
  found: readonly Field[],
): Warning[] {
  const type = step === null ? given && definedType(given) : step.compositeType;
  if (input === null || type === null) return [];
  const schema = given && storedSchema(type, given);
  if (schema !== null) return xrPathWarnings(input, [schema]);

  // An incomplete XRD, such as a Kustomize patch, is not what `validate` checks.
  const schemas = found.map((root) =>
    unlessInvalid(() => storedSchema(type, parseManifest(root))),
  );
  return xrPathWarnings(
    input,
    schemas.filter((one) => one !== null),
  );
}

function definedType(definition: KubernetesObject): TypeMeta {
  return {
    apiVersion: referenceableVersion(definition) ?? "",
    kind: text(path(definition.root, "spec", "names", "kind")),
  };
}
