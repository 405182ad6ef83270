/**
 * The parsers of what names a module or a server. They are by themselves, since commands that speak to
 * nobody need no more of the loader, and start in half the time.
 */
export {
  parseInsecureHosts,
  parseMirrors,
  parseRegistryCas,
  parseTokenServers,
  type RegistryCa,
} from "./flag-hosts.js";
export { createSourceParsers } from "./source-parsers.js";
