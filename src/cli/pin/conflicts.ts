/** Checks pins against the Kustomize overlays of a repository, which can change `module.oci.ref`. */
import { excluder } from "../files/directories/input-files.js";
import {
  type IsExcluded,
  realPathOf,
} from "../files/directories/list-files.js";
import { STDIN } from "../files/stdin.js";
import type { Compositions } from "./compositions.js";
import type { Finding } from "./findings.js";
import { type Build, findBuilds, searchRootOf } from "./kustomizations.js";
import { checkOverlays, type PinOptions } from "./overlay-conflicts.js";

interface Options extends PinOptions {
  readonly exclude: readonly string[];
}

/** @param locations the command's arguments */
export async function findConflicts(
  compositions: Compositions,
  locations: readonly string[],
  options: Options,
): Promise<Finding[]> {
  const files = compositions.files.filter(
    ({ file, modules }) => file.path !== STDIN && modules.length > 0,
  );
  if (files.length === 0) return [];
  const paths = files.map(({ file }) => file.path);
  const { builds, isExcluded } = await findOverlays(
    paths,
    locations,
    options.exclude,
  );
  return checkOverlays(files, builds, isExcluded, options);
}

/**
 * Searches the command's directories, and the Git repositories or kustomizations of the files.
 * @param paths the real paths of the files
 */
export async function findOverlays(
  paths: readonly string[],
  locations: readonly string[],
  exclude: readonly string[],
): Promise<{
  readonly builds: ReadonlyMap<string, readonly Build[]>;
  readonly isExcluded: IsExcluded;
}> {
  const roots = new Set([
    ...(await Promise.all(locations.map(realPathOf))),
    ...paths.flatMap(searchRootOf),
  ]);
  const dirs = [...roots].filter(
    (root) => root !== STDIN && !paths.includes(root),
  );
  const excluders = dirs.map((dir) => excluder(dir, exclude));
  const isExcluded: IsExcluded = (path) =>
    excluders.some((matches) => matches(path));

  return { builds: await findBuilds(paths, dirs), isExcluded };
}
