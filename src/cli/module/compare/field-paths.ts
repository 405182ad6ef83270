/** The field paths in the inputs of well-known functions, such as `spec.parameters[region]`. */
import type { JsonValue } from "@bufbuild/protobuf";

/** Returns the values of the matching keys, at any depth. */
export function fieldPathsIn(
  input: JsonValue | undefined,
  keys: RegExp,
): string[] {
  if (typeof input !== "object" || input === null) return [];
  return Object.entries(input).flatMap(([key, value]) =>
    typeof value === "string" && keys.test(key)
      ? [value]
      : fieldPathsIn(value, keys),
  );
}

/** Whether one field is the other, or contains it. An empty path is no field. */
export function overlaps(a: string, b: string): boolean {
  const [own, other] = [segmentsOf(a), segmentsOf(b)];
  const shared = own.slice(0, other.length);
  return shared.length > 0 && shared.every((one, at) => one === other[at]);
}

function segmentsOf(fieldPath: string): string[] {
  return fieldPath.split(/[.[\]'"]/u).filter(Boolean);
}
