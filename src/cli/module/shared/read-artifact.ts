import {
  AdmissionError,
  configSchemaOf,
  type JsonValue,
  type ModuleManifest,
  readManifest,
} from "../../../admission/index.js";
import type { InspectedArtifact, Publisher } from "../../../loader/index.js";
import type { OciReference, RequestScope } from "../../../common/ports.js";
import { namingPlaceOnce } from "../../common/registry-errors.js";

/** A module in a registry, which was not pulled. */
export interface ArtifactOfModule {
  readonly artifact: InspectedArtifact;
  /** null = it has none. */
  readonly manifest: ModuleManifest | null;
  /** `config.schema` of the manifest; null = it has none. */
  readonly configSchema: JsonValue | null;
}

/**
 * Asks a registry what a reference leads to, and reads the manifest of the module there.
 * @throws LoaderError; AdmissionError manifest-invalid
 */
export async function readArtifact(
  ref: OciReference,
  publisher: Publisher,
  maxModuleBytes: number,
  scope: RequestScope,
): Promise<ArtifactOfModule> {
  const artifact = await namingPlaceOnce(ref, () =>
    publisher.inspect(ref, maxModuleBytes, scope),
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
