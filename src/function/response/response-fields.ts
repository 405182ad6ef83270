/** Field numbers of RunFunctionResponse. */
export const responseField = {
  meta: 1,
  desired: 2,
  results: 3,
  context: 4,
  requirements: 5,
  conditions: 6,
  output: 7,
} as const;

/**
 * Maximum number of response fields to scan on the shared event loop. A hostile guest could return
 * millions of two-byte fields. A normal response has a few per result and one per resource.
 */
export const maxScannedFields = 100_000;
