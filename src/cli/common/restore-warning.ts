/** The warning that `module step` and `validate` share about a module field that a restore drops. */

/**
 * Returns null unless the field is in the XR's status.
 * @param path the parsed `module.from` of a step with `module.allowEmpty`
 */
export function restoreWarning(
  path: readonly (string | number)[],
): string | null {
  return path[0] === "status"
    ? "module.from reads the XR's status, which a restore from a backup usually drops. module.allowEmpty then skips the step, and Crossplane deletes the resources that it composed: use a field of spec, or keep the XRs paused until their status is restored (see docs/backup.md#restore)"
    : null;
}
