import type { Logger, Metrics } from "../common/ports.js";

/** A no-op logger, for CLI commands that print only their result. */
export const silentLogger: Logger = {
  debug: () => undefined,
  info: () => undefined,
  warn: () => undefined,
  error: () => undefined,
  child: () => silentLogger,
};

/** A no-op metrics recorder, for CLI commands, which export no metrics. */
export const noMetrics: Metrics = {
  requestEnded: () => undefined,
  moduleFetched: () => undefined,
  registryFallbackUsed: () => undefined,
  tagResolved: () => undefined,
  blobLookedUp: () => undefined,
  compiledLookedUp: () => undefined,
  artifactLookedUp: () => undefined,
  cacheSwept: () => undefined,
  compileEnded: () => undefined,
  snapshotEnded: () => undefined,
  snapshotMissed: () => undefined,
  codeObtained: () => undefined,
  peerCopyEnded: () => undefined,
  peerUnreachable: () => undefined,
  moduleLoaded: () => undefined,
  runQueued: () => undefined,
  runsInFlight: () => undefined,
  runEnded: () => undefined,
  waitedFor: () => undefined,
  memoryDenied: () => undefined,
  egressEnded: () => undefined,
  policyReloaded: () => undefined,
  certificatesReloaded: () => undefined,
  trustReloaded: () => undefined,
  presenceDecided: () => undefined,
  signedManifests: () => undefined,
  clientRefused: () => undefined,
  requestRecorded: () => undefined,
  responseLookedUp: () => undefined,
  responseNotCached: () => undefined,
  responseCacheBytes: () => undefined,
  tenantThrottled: () => undefined,
};
