import { isJsonObject } from "../../../util/formats/json.js";
import { type Field, list, member, objectOrEmpty } from "./fields.js";

/**
 * Yields the items of a `List`, `CompositionList` or similar kubectl output. Yields any other
 * object unchanged.
 */
export function* unpackLists(object: Field): Generator<Field> {
  const { apiVersion, kind, items } = objectOrEmpty(object.value);
  const isList =
    typeof kind === "string" && kind.endsWith("List") && Array.isArray(items);
  if (!isList) {
    yield object;
    return;
  }
  // The items of a typed list may omit apiVersion and kind.
  const type = {
    ...(apiVersion !== undefined && { apiVersion }),
    kind: kind.slice(0, -"List".length),
  };
  for (const { value, where } of list(member(object, "items"))) {
    // An item with both apiVersion and kind is not copied, because line numbers are looked up by
    // object identity.
    const isBare =
      isJsonObject(value) &&
      !["apiVersion", "kind"].every((name) => name in value);
    const item = isBare ? { ...type, ...value } : (value ?? null);
    yield* unpackLists({ value: item, where });
  }
}
