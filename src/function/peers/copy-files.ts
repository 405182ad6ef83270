import type { CacheQuota, Digest } from "../../common/ports.js";
import type { ArtifactFiles } from "../../engine/index.js";
import { type DownloadCache, KEEP_MS } from "../../loader/index.js";
import type { CacheFiles } from "../../util/cache-files.js";
import { download, PeerTimeout } from "./client.js";
import {
  type DiscoveryOptions,
  hasEnded,
  logFailure,
  MAX_FAILURES,
  type Peer,
} from "./discovery.js";
import { BLOB_PATH, CODE_PATH, type OfferedFile } from "./protocol.js";

export interface FileOptions extends DiscoveryOptions {
  readonly files: ArtifactFiles;
  readonly downloads: DownloadCache;
  /** Null = the cache has no size limit. */
  readonly quota: Pick<CacheQuota, "freeBytes" | "wrote"> | null;
}

/** A cache that receives files, and the URL path under which peers serve them. */
interface Destination {
  readonly cache: CacheFiles;
  readonly path: string;
}

/** `skipped` = time or cache space ran out, or the peer exited. */
type Outcome = "copied" | "failed" | "skipped";

/** The peers that offer one file, best first. */
type Offers = { readonly peer: Peer; readonly file: OfferedFile }[];

/** The number of modules with each outcome. */
type Counts = Record<Outcome, number>;

/** One module's compiled code, or its blob. */
interface Job {
  readonly kind: "code" | "blobs";
  readonly digest: Digest;
  readonly files: ReadonlyMap<string, Offers>;
  readonly ageMs: number;
}

/** Copies the compiled code and the blobs that the local cache lacks. Never rejects. */
export async function copyFiles(
  peers: readonly Peer[],
  options: FileOptions,
): Promise<Record<Job["kind"], Counts> & { lacksInUse: boolean }> {
  const { downloads, files } = options;
  const destinations = {
    code: { cache: files, path: CODE_PATH },
    blobs: { cache: downloads.blobs, path: BLOB_PATH },
  };
  const code = await missingModules("code", files, peers, (peer) =>
    peer.compatibilityHash === files.compatibilityHash ? peer.files : [],
  );
  const blobs = await missingModules(
    "blobs",
    downloads.blobs,
    peers,
    (peer) => peer.blobs,
  );
  // Most modules run with only their records and their code. Their blobs are needed only for
  // another compile, as on a later replica with other CPU features, so they follow the tar layers.
  const compiled = new Set(code.map(({ digest }) => digest));
  const jobs = [
    ...code,
    ...blobs.filter(({ digest }) => !compiled.has(digest)),
    ...blobs.filter(({ digest }) => compiled.has(digest)),
  ];
  // An unused release is completed before an older one is started.
  const rankOf = ({ ageMs }: Job) => Math.max(ageMs, KEEP_MS);
  jobs.sort((a, b) => rankOf(a) - rankOf(b));
  const counts = {
    code: { copied: 0, skipped: 0, failed: 0 },
    blobs: { copied: 0, skipped: 0, failed: 0 },
  };
  let lacksInUse = false;
  for (const job of jobs) {
    const outcome = await copyModule(job, destinations[job.kind], options);
    counts[job.kind][outcome] += 1;
    lacksInUse ||= outcome !== "copied" && job.ageMs <= KEEP_MS;
  }
  return { ...counts, lacksInUse };
}

/**
 * Lists the files to copy, grouped by module. The peers' indexes are interleaved by rank, because
 * each peer has served different calls.
 */
async function missingModules(
  kind: Job["kind"],
  cache: CacheFiles,
  peers: readonly Peer[],
  filesOf: (peer: Peer) => readonly OfferedFile[],
): Promise<Job[]> {
  const offers = peers
    .flatMap((peer) =>
      filesOf(peer).map((file, rank) => ({ peer, file, rank })),
    )
    .sort((a, b) => a.rank - b.rank);
  const cached = await cache.list(
    new Set(offers.map(({ file }) => file.digest)),
  );
  const present = new Set(cached.map(({ name }) => name));
  const jobs = new Map<Digest, Job>();
  for (const offer of offers) {
    const { ageMs, digest, name } = offer.file;
    if (present.has(name)) continue;
    const job = jobs.get(digest);
    const files = new Map(job?.files);
    files.set(name, [...(files.get(name) ?? []), offer]);
    jobs.set(digest, {
      kind,
      digest,
      files,
      ageMs: Math.min(ageMs, job?.ageMs ?? ageMs),
    });
  }
  return [...jobs.values()];
}

/** Copies one module's files. */
async function copyModule(
  { ageMs, files: byName }: Job,
  destination: Destination,
  options: FileOptions,
): Promise<Outcome> {
  const { quota } = options;
  const files = [...byName.values()];
  const sizeBytes = files
    .map((offers) => Math.max(...offers.map(({ file }) => file.sizeBytes)))
    .reduce((sum, bytes) => sum + bytes, 0);
  if (quota !== null && sizeBytes > (await quota.freeBytes())) return "skipped";
  for (const offers of files)
    if (!(await copyFile(offers, ageMs, destination, options)))
      return offers.every(({ peer }) => hasEnded(peer.address, options))
        ? "skipped"
        : "failed";
  return "copied";
}

/** Tries each peer in turn until one delivers the file. */
async function copyFile(
  offers: Offers,
  ageMs: number,
  { cache, path }: Destination,
  options: FileOptions,
): Promise<boolean> {
  const { clock, key, quota, signal } = options;
  for (const { file, peer } of offers) {
    if (peer.failures >= MAX_FAILURES || signal.aborted) continue;
    const { name, sizeBytes: maxBytes } = file;
    // Preserve the last-use time as the modification time, which the cache sweeper and later
    // replicas use to order files.
    const modifiedAtMs = Math.max(0, clock.nowMs() - ageMs);
    try {
      await cache.add({ name, modifiedAtMs }, async (stream) => {
        const request = { peer: peer.address, key, maxBytes, signal };
        const bytes = await download({ ...request, path: path + name }, stream);
        if (bytes < maxBytes)
          throw new Error(`it sent ${bytes} bytes, expected ${maxBytes}`);
      });
      quota?.wrote(maxBytes);
      return true;
    } catch (thrown) {
      peer.failures += thrown instanceof PeerTimeout ? MAX_FAILURES : 1;
      logFailure(peer.address, thrown, options, name);
    }
  }
  return false;
}
