import type { JsonValue } from "../../../src/util/formats/json.js";
import type {
  ManifestPurpose,
  ModuleManifest,
} from "../../../src/admission/manifest/manifest.js";
import { readModuleManifest } from "../../../src/admission/manifest/read-manifest.js";

export function utf8(text: string): Uint8Array {
  return new TextEncoder().encode(text);
}

/** Reads a manifest in the form of an OCI layer. */
export function readLayer(
  manifest: JsonValue | object,
  purpose: ManifestPurpose = "run",
) {
  return readModuleManifest("layer", utf8(JSON.stringify(manifest)), purpose);
}

/** Parses an ABI 2 manifest with these fields. */
export function manifestWith(fields: object): ModuleManifest {
  const result = readLayer({ abi: 2, ...fields });
  if (result.kind === "error") throw new Error(result.message);
  return result.value;
}

/** Returns the error message for an ABI 2 manifest with these fields. */
export function refusalOf(fields: object): string {
  const result = readLayer({ abi: 2, ...fields });
  if (result.kind === "ok") throw new Error("the manifest is valid");
  return result.message;
}
