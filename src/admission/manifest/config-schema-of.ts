import { ownField } from "../fields.js";
import { isJsonObject, type JsonValue } from "../../util/json.js";
import { readDocument } from "./document.js";

/**
 * `config.schema` as a manifest has it, for people and their tools; null = it has none. A server keeps
 * only what it compiles of it.
 * @param bytes of a manifest that was read before
 */
export function configSchemaOf(
  form: "file" | "layer",
  bytes: Uint8Array,
): JsonValue | null {
  const inside = (value: JsonValue | undefined, name: string) =>
    isJsonObject(value) ? ownField(value, name) : undefined;
  const config = inside(readDocument(form, bytes), "config");
  return inside(config, "schema") ?? null;
}
