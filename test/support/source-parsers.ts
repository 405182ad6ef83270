import { createSourceParsers } from "../../src/loader/index.js";

/** Source parsers with no registry flags set. */
export const sourceParsers = createSourceParsers({
  insecureHosts: [],
  registryCas: new Map(),
  tokenServers: new Map(),
});
