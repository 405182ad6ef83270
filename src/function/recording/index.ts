/** The format of recorded requests. Commands read it without loading the recorder. */
export * from "./format.js";
export * from "../secrets/markers.js";
