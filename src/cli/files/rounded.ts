import type { JsonObject, JsonValue } from "@bufbuild/protobuf";

import { isJsonObject } from "../../util/json.js";
import { type Field, placeIn } from "./fields.js";
import type { KubernetesObject } from "./kubernetes-object.js";

/**
 * The object with each whole number as its file has it, for whoever writes it: where a `number` would round, there is
 * a bigint.
 * @param onRounded is told of each of these, and what the object has instead
 */
export function asWritten(
  { object, root, rounded }: KubernetesObject,
  onRounded: (where: string, written: bigint) => void = () => undefined,
): JsonObject {
  // Nearly no file has one.
  if (rounded.size === 0) return object;
  const restore = ({ value, where }: Field): unknown => {
    const written = rounded.get(where);
    if (written !== undefined && value === Number(written)) {
      onRounded(where, written);
      return written;
    }
    const inner = (key: string | number, item: JsonValue) =>
      restore({ value: item, where: placeIn(where, key) });
    if (Array.isArray(value)) return value.map((item, i) => inner(i, item));
    if (!isJsonObject(value)) return value;
    return Object.fromEntries(
      Object.entries(value).map(([key, item]) => [key, inner(key, item)]),
    );
  };
  return restore({ value: object, where: root.where }) as JsonObject;
}
