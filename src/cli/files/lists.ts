import { isJsonObject } from "../../util/json.js";
import { type Field, list, member, objectOrEmpty } from "./fields.js";

/** The objects inside `List`s, `CompositionList`s and the like, as kubectl writes them; everything else as it is. */
export function* unpackLists(object: Field): Generator<Field> {
  const { apiVersion, kind, items } = objectOrEmpty(object.value);
  const isList =
    typeof kind === "string" && kind.endsWith("List") && Array.isArray(items);
  if (!isList) {
    yield object;
    return;
  }
  // The items of a typed list may leave it to the list to say what they are.
  const type = {
    ...(apiVersion !== undefined && { apiVersion }),
    kind: kind.slice(0, -"List".length),
  };
  for (const { value, where } of list(member(object, "items"))) {
    // One that says it itself stays the object that was read.
    const isBare =
      isJsonObject(value) &&
      !["apiVersion", "kind"].every((name) => name in value);
    const item = isBare ? { ...type, ...value } : (value ?? null);
    yield* unpackLists({ value: item, where });
  }
}
