/**
 * Cache transfer between replicas: each peer serves its compiled artifacts read-only.
 *
 * Owns: the protocol, its authentication and limits, and the order in which code is copied.
 * Never: decides whether a module may run. Copied code is used like any other cached code.
 */
export { copyFromPeers } from "./copy.js";
export { peerKey } from "./protocol.js";
export { startPeerServer } from "./server.js";
