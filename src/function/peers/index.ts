/**
 * Copying compiled code between replicas: a peer is a read-only second copy of the artifact store.
 *
 * Owns: the protocol, its authentication and limits, and the order in which code is copied.
 * Never: decides whether a module may run. Copied code is used like any other cached code.
 */
export { copyFromPeers } from "./copy.js";
export { peerKey } from "./protocol.js";
export { startPeerServer } from "./server.js";
