/** Tells the function's own code from libraries and the adapter, by the frames of a stack trace. */
import { callersIn, fileOf, mapStack } from "./stack.js";

/**
 * @typedef {object} Project what the build knows about the project
 * @property {string[]} ownFiles the bundled files of the project and its local packages
 * @property {{ file: string, name: string }[]} probedImports optional imports whose failure is not a denial
 * @property {[name: string, location: string][]} serverVariables those that only the gRPC server reads
 *
 * @typedef {object} BuildData
 * @property {Project} project
 * @property {import("./stack.js").LineTable} lineTable
 * @property {[path: string, import("./node/internal/data-files.js").Content][]} dataFiles
 * @property {[name: string, { ranges: string, complement: string }][]} properties those of Unicode
 */

/* global wasmfnBuildData */
/** @type {BuildData} */
// @ts-expect-error -- the build appends this function to the bundle
export const { project, lineTable, dataFiles, properties } = wasmfnBuildData();

/**
 * @param {Error} error
 * @returns {string[]} the files and lines that led to the error, innermost first
 */
export function callersOf({ stack = "" }) {
  return callersIn(mapStack(stack, lineTable));
}

/**
 * @param {string} location a file and line
 * @returns {boolean}
 */
export function isOwn(location = "") {
  return project.ownFiles.includes(fileOf(location));
}
