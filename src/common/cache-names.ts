/**
 * File name suffix of incremental compilation caches. The engine writes these files; the sweeper
 * evicts them first.
 */
export const INCREMENTAL_SUFFIX = ".incremental";
