import type { Digest } from "../../../common/ports.js";
import type { Descriptor } from "./descriptor.js";
import type { ModuleLayers } from "./layer.js";

/** The parts of an OCI image manifest that are needed to load a module. */
export interface Image {
  /** The digest that references pin: the index's if there is one, or else the manifest's. */
  readonly digest: Digest;
  /** The manifest's digest within the index; null if there is no index. */
  readonly inIndex: Digest | null;
  readonly config: Digest;
  /** See {@link ModuleLayers}. */
  readonly modules: readonly Layer[];
  readonly form: ModuleLayers["form"];
  readonly manifest: Layer | null;
}

/** A descriptor without its media type and annotations, which can take megabytes. */
export type Layer = Pick<Descriptor, "digest" | "sizeBytes">;
