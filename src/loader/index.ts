/**
 * Fetches modules and module manifests from OCI registries, web servers and --module-dir.
 *
 * This package parses references and URLs, resolves them to digests, verifies content, checks that
 * the requester is allowed to pull cached content, and manages the download caches on disk. Every
 * registry request goes through oci/auth/authorizer.ts, and every outbound request through
 * transport/undici-transport.ts.
 *
 * It does not decide whether a step may use a module (src/admission), and does not inspect or run
 * modules (src/engine). The operator controls it through flags and the contents of --module-dir.
 */
export {
  isCausedByOutage,
  LoaderError,
  type LoaderErrorCode,
} from "./error.js";
export {
  createLoader,
  type Loader,
  type LoaderOptions,
  type PullContext,
  type ResolvedModule,
} from "./loader.js";
export { COMMAND_BUDGET_MS } from "./limits.js";
export { findModuleFile, statModuleFile } from "./sources/path/module-file.js";
export type { ListedCode } from "./precompiled/find-code.js";
export type { CodeSubject } from "./precompiled/push-code.js";
export {
  createPublisher,
  type Publication,
  type Publisher,
  type TaggedReference,
} from "./publisher.js";
export { createSourceParsers } from "./reference/source-parsers.js";
export type { PublishedModule } from "./oci/images/artifact.js";
export { dockerConfigFileOf } from "./oci/credentials/docker-config-file.js";
export type { InspectedArtifact } from "./oci/images/inspect-artifact.js";
export type { PushProgress } from "./oci/push/upload.js";
export type { SchemeOptions } from "./reference/registry-scheme.js";
export {
  codeKeyOf,
  fingerprintsOf,
  watchCodeKeys,
  readCodeKeys,
  readSigningKey,
} from "./precompiled/code-keys.js";
export type { CodeKey, CodeStatement } from "./precompiled/statement.js";
export type { FlagFile } from "./signatures/key-file.js";
export type { Trust } from "./signatures/evidence.js";
export { watchTrust, readTrust, type TrustFiles } from "./signatures/trust.js";
export type { DigestUse } from "./cache/use-log.js";
export {
  startSweeper,
  sweepOnce,
  type Sweeper,
  type SweeperOptions,
} from "./store/sweeper.js";
export { digestOfBlob, type DownloadCache } from "./store/download-cache.js";
export { timestampOf } from "./store/record-file.js";
export {
  KEEP_MS,
  RECORD_KEEP_MS,
  recordsToKeep,
  type StoredRecord,
} from "./store/retention.js";
export { createCircuits } from "./transport/circuit-breaker.js";
export { createCacheQuota } from "./store/cache-quota.js";
