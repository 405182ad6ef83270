/**
 * The restricted profile's edits to a request and its response. See docs/restricted-profile.md.
 *
 * Owns: hiding secrets from the module, restoring them, and rebuilding the response from only the
 * fields that the runtime knows.
 * Never: evaluates a change. The rebuilt response goes through the response policy like any other.
 */
export { rebuildResponse } from "./rebuild-response.js";
export { restrictRequest } from "./restrict-request.js";
