/** Lets a command run its own module in place of the one that a step names. */
import type { Admission, JsonObject } from "../admission/index.js";
import { isJsonObject, member } from "../util/formats/json.js";

/**
 * Returns an admission that checks `source` in place of each Input's `module` field. A step keeps the
 * rules for `module.from`, and its pull credential is still not meant for the module.
 */
export function withSubstitutedModule(
  admission: Admission,
  source: JsonObject,
): Admission {
  return {
    ...admission,
    readInput(input) {
      const replaced = objectAt(input, "module");
      const admitted = admission.readInput(
        { ...input, module: source },
        member(replaced, "from") !== null,
      );
      const name = member(objectAt(replaced, "oci"), "credentials");
      return typeof name === "string"
        ? { ...admitted, replacedPullCredential: name }
        : admitted;
    },
  };
}

function objectAt(parent: JsonObject, name: string): JsonObject {
  const value = member(parent, name);
  return isJsonObject(value) ? value : {};
}
