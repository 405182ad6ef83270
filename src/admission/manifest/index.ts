/** For a command that validates a module manifest, and starts faster without the rest of admission. */
export { toManifestLayer } from "./manifest-layer.js";
