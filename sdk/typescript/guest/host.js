/** The runtime's functions, as declared in wit/world.wit. A function that returns an error throws. */
// @ts-expect-error -- provided by componentize-js
import hostLog from "log";
// @ts-expect-error -- provided by componentize-js
import fromJson from "struct-from-json";
// @ts-expect-error -- provided by componentize-js
import toJson from "struct-to-json";
// @ts-expect-error -- provided by componentize-js
import { getEnvironment as environment } from "wasi:cli/environment@0.2.10";

/** @typedef {"debug" | "info" | "warn" | "error"} LogLevel */

/** @type {(level: LogLevel, message: string, fields: [string, string][]) => void} */
export const log = hostLog;

/** @type {(message: Uint8Array) => string} */
export const structToJson = toJson;

/** @type {(json: string) => Uint8Array} */
export const structFromJson = fromJson;

/** @type {() => [string, string][]} */
export const getEnvironment = environment;
