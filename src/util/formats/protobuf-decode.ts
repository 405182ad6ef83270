/**
 * Decoding options for the CLI. The default limit allows only 33 nested objects, because each takes
 * three messages, and Crossplane accepts far more.
 */
export const DEEP_NESTING = { recursionLimit: 1_000 };
