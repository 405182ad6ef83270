// Error messages of path.ts. Tests compare them exactly, to prove that no resolved path is included.

export const PATH_OUTSIDE = "the path leads out of --module-dir";
export const LINK_OUTSIDE = "a symbolic link leads out of --module-dir";
export const NUL_IN_PATH = "the path holds a NUL character";
