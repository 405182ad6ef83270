import type { Digest } from "../../../common/ports.js";
import type { Descriptor } from "./descriptor.js";
import type { ModuleLayers } from "./layer.js";

/** An image manifest, as far as loading a module needs it. */
export interface Image {
  /** What a reference to it is pinned to: of its manifest, or of the index around that. */
  readonly digest: Digest;
  /** Of its manifest in that index; null = there is no index. */
  readonly inIndex: Digest | null;
  readonly config: Digest;
  /** As in {@link ModuleLayers}. */
  readonly modules: readonly Layer[];
  readonly form: ModuleLayers["form"];
  readonly manifest: Layer | null;
}

/** What is kept of a descriptor. Its texts may be megabytes. */
export type Layer = Pick<Descriptor, "digest" | "sizeBytes">;
