/** Ends the name of an incremental compilation cache file. The engine writes these; the sweeper evicts them first. */
export const INCREMENTAL_SUFFIX = ".incremental";
