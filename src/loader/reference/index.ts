/**
 * Parsers for module references, URLs and hosts. This is a separate entry point, so that offline
 * commands need not import the rest of the loader and start in half the time.
 */
export {
  parseInsecureHosts,
  parseMirrors,
  parseRegistryCas,
  parseTokenServers,
  type RegistryCa,
} from "./flag-hosts.js";
export { createSourceParsers } from "./source-parsers.js";
