/**
 * Where a module's bytes, and those of its manifest, come from: OCI registries, web servers, and
 * files under --module-dir.
 *
 * Owns: reading references and URLs into what is fenced and fetched, finding a module, proving which
 * bytes it is (its digest) and that whoever asks could have had them from there, the caches on disk,
 * and the words for what it could not find.
 * Every request to a registry passes oci/auth/authorizer.ts, and every one that goes out
 * transport/undici-transport.ts.
 * Never: decides whether a step may name the module (src/admission), looks inside it or runs it
 * (src/engine).
 * Who decides instead: the operator, by what lies in --module-dir and by flags.
 */
export { LoaderError, type LoaderErrorCode } from "./error.js";
export {
  createLoader,
  type Loader,
  type LoaderOptions,
  type PullContext,
  type ResolvedModule,
} from "./loader.js";
export { COMMAND_BUDGET_MS } from "./limits.js";
export {
  findModuleFile,
  lookAtModuleFile,
} from "./sources/path/module-file.js";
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
  followCodeKeys,
  readCodeKeys,
  readSigningKey,
} from "./precompiled/code-keys.js";
export type { CodeKey, CodeStatement } from "./precompiled/statement.js";
export type { FlagFile } from "./signatures/key-file.js";
export type { Trust } from "./signatures/evidence.js";
export { followTrust, readTrust, type TrustFiles } from "./signatures/trust.js";
export type { DigestUse } from "./cache/use-log.js";
export {
  KEEP_MS,
  startSweeper,
  sweepOnce,
  type Sweeper,
  type SweeperOptions,
} from "./store/sweeper.js";
export { createCacheQuota } from "./store/cache-quota.js";
