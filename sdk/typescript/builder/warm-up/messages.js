/** Encodes requests and decodes responses for the build, with the project's SDK. */
import { createRequire } from "node:module";
import { compileFunction } from "node:vm";

import { buildInMemory, SDK } from "../resolve.js";

/**
 * @typedef {object} Messages
 * @property {(request: object) => Uint8Array} encode takes its JSON, and throws if that is not a request
 * @property {(response: Uint8Array) => string | undefined} fatalMessage
 */

/** @returns {Promise<Messages>} */
export async function loadMessages() {
  const { RunFunctionRequest, RunFunctionResponse, Severity } = await loadSdk();
  const fields = Object.keys(RunFunctionRequest.fromJSON({}));
  return {
    encode(request) {
      // The SDK would ignore the fields of another file, such as an XR.
      const unknown = Object.keys(request).find((key) => !fields.includes(key));
      if (unknown !== undefined)
        throw new Error(`a RunFunctionRequest has no field "${unknown}"`);
      return RunFunctionRequest.encode(
        RunFunctionRequest.fromJSON(request),
      ).finish();
    },
    fatalMessage: (response) =>
      RunFunctionResponse.decode(response).results.find(
        ({ severity }) => severity === Severity.SEVERITY_FATAL,
      )?.message,
  };
}

/**
 * The SDK may be in one of Yarn's archives, which only esbuild can read.
 *
 * @returns {Promise<typeof import("@crossplane-org/function-sdk-typescript")>}
 */
async function loadSdk() {
  const { code } = await buildInMemory({
    stdin: {
      contents: `export { RunFunctionRequest, RunFunctionResponse, Severity } from "${SDK}";`,
      resolveDir: process.cwd(),
    },
  });
  /** @type {{ exports?: any }} */
  const module = {};
  const load = compileFunction(code, ["module", "require"]);
  load(module, createRequire(import.meta.url));
  return module.exports;
}
