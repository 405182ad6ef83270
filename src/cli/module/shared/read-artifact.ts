import {
  AdmissionError,
  configSchemaOf,
  type JsonValue,
  type ModuleManifest,
  readManifest,
} from "../../../admission/index.js";
import type { InspectedArtifact, Publisher } from "../../../loader/index.js";
import type { OciReference } from "../../../common/ports.js";
import { withShortRegistryErrors } from "../../common/registry-errors.js";
import { unboundedScope } from "../../common/scope.js";

/** The metadata of a module in a registry. */
export interface ModuleArtifact {
  readonly artifact: InspectedArtifact;
  /** null = the module has no manifest. */
  readonly manifest: ModuleManifest | null;
  /** The manifest's `config.schema`; null = none. */
  readonly configSchema: JsonValue | null;
}

/**
 * Resolves a reference and reads the module's manifest, without pulling the module.
 * @throws LoaderError; AdmissionError manifest-invalid
 */
export async function readArtifact(
  ref: OciReference,
  publisher: Publisher,
  maxModuleBytes: number,
): Promise<ModuleArtifact> {
  const artifact = await withShortRegistryErrors(ref, () =>
    publisher.inspect(ref, maxModuleBytes, unboundedScope()),
  );
  const { moduleManifest: found } = artifact;
  if (found === null) return { artifact, manifest: null, configSchema: null };
  const read = readManifest(found.form, found.bytes);
  if (read.kind === "error") {
    throw new AdmissionError(
      "manifest-invalid",
      `module OCI ${ref.text}: its manifest is invalid: ${read.message}`,
    );
  }
  const configSchema = configSchemaOf(found.form, found.bytes);
  return { artifact, manifest: read.value, configSchema };
}
