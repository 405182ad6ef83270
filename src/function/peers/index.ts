/**
 * Cache transfer between replicas: each peer serves its compiled code and downloads read-only.
 *
 * Owns: the protocol, its authentication and limits, and the order in which files are copied.
 * Never: decides whether a module may run. Copied files are used like any other cached files.
 */
export { copyFromPeers } from "./copy.js";
export { reportUnresolvedPeers } from "./discovery.js";
export { peerKey } from "./protocol.js";
export { startPeerServer } from "./server.js";
