import type { Parsed } from "../../common/ports.js";
import { ownField } from "../fields.js";
import { isJsonObject } from "../../util/formats/json.js";
import { readDocument } from "./document.js";
import type { ModuleManifest } from "./manifest.js";
import { readModuleManifest } from "./read-manifest.js";

/** A module manifest and its OCI layer encoding. */
export interface ManifestLayer {
  readonly manifest: ModuleManifest;
  /** The manifest's `description`; null when it has none. */
  readonly description: string | null;
  /** JSON, for an OCI layer. */
  readonly layerBytes: Uint8Array;
}

/**
 * Validates a `wasmfn.yaml` for publishing and converts it to the JSON of an OCI layer. Validates
 * that JSON too, because it is what the runtime reads.
 */
export function toManifestLayer(fileBytes: Uint8Array): Parsed<ManifestLayer> {
  const read = readModuleManifest("file", fileBytes, "publish");
  if (read.kind === "error") return read;
  const document = readDocument("file", fileBytes);
  const layerBytes = Buffer.from(JSON.stringify(document), "utf8");
  // The JSON can exceed the size limit even if the YAML does not, because it needs more quotes.
  const asLayer = readModuleManifest("layer", layerBytes, "publish");
  if (asLayer.kind === "error")
    return { kind: "error", message: `as JSON, ${asLayer.message}` };
  const text = isJsonObject(document)
    ? ownField(document, "description")
    : null;
  const description = typeof text === "string" ? text : null;
  return {
    kind: "ok",
    value: { manifest: asLayer.value, description, layerBytes },
  };
}
