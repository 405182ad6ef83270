/**
 * Formats a remedy that edits the module manifest, and explains how to supply one if there is none.
 * @param edit such as "add http to fallbacks"
 */
export function manifestRemedy(edit: string, hasManifest: boolean): string {
  return hasManifest
    ? `${edit} in the module manifest`
    : `${edit} in a new module manifest (wasmfn.yaml), and publish that with module push, or name it in module.http.manifestURL or module.manifestPath`;
}
