import type { Metrics } from "../../common/ports.js";
import { ConfigError, type Environment } from "../../config/config.js";
import {
  copyFromPeers,
  peerKey,
  reportUnresolvedPeers,
  startPeerServer,
} from "../../function/index.js";
import type { Runtime } from "../../runtime/create.js";
import { readArtifactKey, type Settings } from "../../runtime/settings.js";
import { systemLookup } from "../../util/dns.js";

/** Copies the cache of other replicas, and serves this one to them. */
export interface Peers {
  /** The listen address of the peer server (`--peer-address`). */
  readonly address: string | undefined;
  /**
   * Copies the cache of the replicas in `--peers`, if that flag is set. Resolves when the modules in
   * use have been copied, and continues with the others. Never rejects.
   */
  copy(): Promise<void>;
  /** Starts the check that the names in `--peers` resolve. Call it when the server is ready. */
  checkNames(): void;
  /** Aborts the copy from peers, and waits for the replicas that are copying from this one. */
  drain(timeoutMs: number): Promise<void>;
  /** Stops listening. Call it after `drain`. Never rejects. */
  close(): Promise<void>;
}

/**
 * The key that replicas authenticate each other with. Null if neither peer flag is set.
 * @throws ConfigError flag-invalid
 */
export function readPeerKey(config: Settings, env: Environment): Buffer | null {
  if (config.peerAddress === null && config.peers.length === 0) return null;
  const artifactKey = readArtifactKey(config);
  if (artifactKey !== null)
    return peerKey(artifactKey, env["REVISION_NAME"] ?? "");
  const flag = config.peerAddress === null ? "peers" : "peer-address";
  throw new ConfigError(
    "flag-invalid",
    `--${flag}${config.origin(flag)} requires --artifact-key-file, with the same key in every replica`,
  );
}

/** @throws FunctionError start-refused; LoaderError cache-unwritable */
export async function startPeers(
  key: Buffer,
  config: Settings,
  runtime: Runtime,
  metrics: Metrics,
): Promise<Peers> {
  const { clock, logger, quota } = runtime;
  const { artifactFiles: files, trustsCacheDir } = runtime.engine();
  const { peerAddress, peers, peerTimeoutMs: timeoutMs } = config;
  const downloads = runtime.loader().downloadCache();
  const parts = { key, files, downloads, clock, logger };
  const server =
    peerAddress &&
    (await startPeerServer(
      // Default to the gRPC listen host, because replicas discover each other by their pods'
      // addresses.
      { ...peerAddress, host: peerAddress.host ?? config.address.host },
      { ...parts, usesSince: (atMs) => runtime.loader().usesSince(atMs) },
    ));
  const closing = new AbortController();
  const { signal } = closing;
  const discovery = { ...parts, peers, signal, metrics, lookup: systemLookup };
  let copying: Promise<void> | undefined;

  async function copyInUse(): Promise<void> {
    if (peers.length === 0) return;
    if (trustsCacheDir) {
      logger.warn(
        {},
        "--peers is ignored, because --trust-cache-dir would run copied code without verifying it",
      );
      return;
    }
    await new Promise<void>((onReady) => {
      copying = copyFromPeers({ ...discovery, timeoutMs, quota, onReady });
    });
  }

  return {
    address: server?.address,
    async copy() {
      await copyInUse();
      void server?.findInherited();
    },
    checkNames() {
      reportUnresolvedPeers(discovery);
    },
    async drain(drainMs) {
      closing.abort();
      await server?.drain(drainMs);
    },
    async close() {
      await copying;
      await server?.close();
    },
  };
}
