import { ownField } from "../fields.js";
import { isJsonObject, type JsonValue } from "../../util/formats/json.js";
import { readDocument } from "./document.js";

/**
 * Returns a manifest's raw `config.schema` for display and tooling; null if it has none. The server
 * keeps only the compiled schema.
 * @param bytes an already validated manifest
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
