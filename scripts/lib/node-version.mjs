/**
 * Returns an error message if this Node is too old, or else null. Old versions of Node must be able
 * to parse this file.
 *
 * @param {string} version as in `process.versions.node`
 * @returns {string | null}
 */
export function checkNode(version) {
  if (Number(version.split(".")[0]) >= 26) {
    return null;
  }
  return (
    "Node is too old: expected 26 or newer, found " +
    version +
    "; get a newer one from https://nodejs.org"
  );
}
