/**
 * Size limit for an OCI manifest. Registries accept 4 MiB, but a module's OCI manifest is a few KB,
 * and parsing 4 MiB of JSON blocks the event loop for over a second.
 */
export const MAX_IMAGE_MANIFEST_BYTES = 256 * 1024;

/** Size limit for a module manifest from any source. */
export const MAX_MODULE_MANIFEST_BYTES = 64 * 1024;

/**
 * How long a request waits for a server to respond before it falls back to cached data or fails.
 */
export const RESOLVE_BUDGET_MS = 5_000;

/** Replaces {@link RESOLVE_BUDGET_MS} for CLI commands, which have no fallback. */
export const COMMAND_BUDGET_MS = 30_000;
