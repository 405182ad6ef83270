import { quoted } from "../../../common/errors.js";

/**
 * What is remembered of the layers in which no module was found. Its size is fixed, because a layer
 * of 2 KB can expand to megabytes of names, and failures are cached.
 */
export interface LayerContents {
  readonly entryCount: number;
  /** The names of the first entries, quoted for an error message. */
  readonly shownNames: readonly string[];
  /** Whether a whiteout deletes `fn.wasm`, or all files, from the lower layers. */
  readonly hasWhiteout: boolean;
  /** The paths of `fn.wasm` in subdirectories. Two are enough to show that there are several. */
  readonly modulePaths: readonly string[];
}

export const NO_CONTENTS: LayerContents = {
  entryCount: 0,
  shownNames: [],
  hasWhiteout: false,
  modulePaths: [],
};

const MAX_NAMES_SHOWN = 5;
const MAX_MODULE_PATHS = 2;
/** Linux's PATH_MAX. */
const MAX_PATH_CHARS = 4096;
const WHITEOUT = /^(?:\.?\/)?\.wh\.(?:fn\.wasm|\.wh\.\.opq)$/u;

export function contentsOfEntry(name: string): LayerContents {
  return {
    entryCount: 1,
    shownNames: [quoted(name, 60)],
    hasWhiteout: WHITEOUT.test(name),
    modulePaths: isModuleInSubdirectory(name) ? [name] : [],
  };
}

export function mergeContents(
  a: LayerContents,
  b: LayerContents,
): LayerContents {
  return {
    entryCount: a.entryCount + b.entryCount,
    shownNames: [...a.shownNames, ...b.shownNames].slice(0, MAX_NAMES_SHOWN),
    hasWhiteout: a.hasWhiteout || b.hasWhiteout,
    modulePaths: [...a.modulePaths, ...b.modulePaths].slice(
      0,
      MAX_MODULE_PATHS,
    ),
  };
}

/** Accepts only canonical paths, without empty, `.` or `..` components. */
function isModuleInSubdirectory(name: string): boolean {
  if (name.length > MAX_PATH_CHARS || !name.endsWith("/fn.wasm")) return false;
  const folders = name
    .replace(/^\.?\//u, "")
    .split("/")
    .slice(0, -1);
  return (
    folders.length > 0 &&
    folders.every((folder) => !["", ".", ".."].includes(folder))
  );
}
