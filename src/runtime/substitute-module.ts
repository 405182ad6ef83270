/** Lets a command run its own module in place of the one that a step names. */
import type { Admission, JsonObject } from "../admission/index.js";
import type { ModuleSource } from "../common/ports.js";
import { isJsonObject, member } from "../util/formats/json.js";

/**
 * Returns an admission that checks `source` in place of each Input's `module` field. A step keeps the
 * rules for `module.from` and its type, and its pull credential is still not meant for the module.
 * @param isHook whether to apply the rules for a tenant's module to a step without `module.from` too
 */
export function withSubstitutedModule(
  admission: Admission,
  source: JsonObject,
  isHook = false,
): Admission {
  return {
    ...admission,
    readInput(input) {
      const replaced = objectAt(input, "module");
      const admitted = admission.readInput(
        { ...input, module: source },
        fromTypeOf(replaced) ?? (isHook ? "OCI" : undefined),
      );
      const name = member(objectAt(replaced, "oci"), "credentials");
      return typeof name === "string"
        ? { ...admitted, replacedPullCredential: name }
        : admitted;
    },
  };
}

/** Undefined without `module.from`. An invalid type gets the rules of OCI, which are the strictest. */
function fromTypeOf(module: JsonObject): ModuleSource["type"] | undefined {
  if (member(module, "from") === null) return undefined;
  const type = member(module, "type");
  return type === "Path" || type === "HTTP" ? type : "OCI";
}

function objectAt(parent: JsonObject, name: string): JsonObject {
  const value = member(parent, name);
  return isJsonObject(value) ? value : {};
}
