import type { Parsed } from "../../common/ports.js";
import { ownField } from "../fields.js";
import { isJsonObject } from "../../util/json.js";
import { readDocument } from "./document.js";
import type { ModuleManifest } from "./manifest.js";
import { readModuleManifest } from "./read-manifest.js";

/** A module's manifest, and the bytes it is published as. */
export interface LayerOfFile {
  readonly manifest: ModuleManifest;
  /** What it says of itself, for people; null = nothing. */
  readonly description: string | null;
  /** JSON, for an OCI layer. */
  readonly layerBytes: Uint8Array;
}

/**
 * Reads a `wasmfn.yaml` strictly, and writes the same fields as the JSON of an OCI layer, which is
 * then read as a runtime will read it.
 */
export function layerOfFile(fileBytes: Uint8Array): Parsed<LayerOfFile> {
  const read = readModuleManifest("file", fileBytes, "publish");
  if (read.kind === "error") return read;
  const document = readDocument("file", fileBytes);
  const layerBytes = Buffer.from(JSON.stringify(document), "utf8");
  // It can be longer than the file, which needs fewer quotes.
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
