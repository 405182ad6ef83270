/** For a command that validates a module manifest, and starts faster without the rest of admission. */
export { toManifestLayer } from "./manifest-layer.js";
export type { ModuleManifest } from "./manifest.js";
export { readModuleManifest } from "./read-manifest.js";
