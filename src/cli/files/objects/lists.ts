import { isJsonObject } from "../../../util/formats/json.js";
import { type Field, list, member, objectOrEmpty } from "./fields.js";

/**
 * Replaces each `List`, `CompositionList` or similar kubectl output with its items. Keeps any other
 * object unchanged.
 */
export function unpackLists(objects: readonly Field[]): Field[] {
  return objects.flatMap((object) => {
    const { apiVersion, kind, items } = objectOrEmpty(object.value);
    const isList =
      typeof kind === "string" && kind.endsWith("List") && Array.isArray(items);
    if (!isList) return [object];
    // The items of a typed list may omit apiVersion and kind.
    const type = {
      ...(apiVersion !== undefined && { apiVersion }),
      kind: kind.slice(0, -"List".length),
    };
    return list(member(object, "items")).flatMap(({ value, where }) => {
      // An item with both apiVersion and kind is not copied, because line numbers are looked up by
      // object identity.
      const isBare =
        isJsonObject(value) &&
        !["apiVersion", "kind"].every((name) => name in value);
      const item = isBare ? { ...type, ...value } : (value ?? null);
      return unpackLists([{ value: item, where }]);
    });
  });
}
