import semver from "semver";

/**
 * The compatibility level: the function-wasm release whose modules and Inputs run unchanged on this
 * runtime. A manifest's `minRuntime` is compared with it.
 */
export const runtimeCompatibility = "1.0.0";

/**
 * The compatibility level for guestfn modules: the guestfn release whose modules run on this
 * runtime.
 */
export const guestfnCompatibility = "1.1.0";

/**
 * Whether a module needs a newer runtime.
 * @param minRuntime a semantic version without `v`
 * @param level the compatibility level that applies to the module
 */
export function isRuntimeTooOld(
  minRuntime: string,
  level = runtimeCompatibility,
): boolean {
  return semver.gt(minRuntime, level);
}
