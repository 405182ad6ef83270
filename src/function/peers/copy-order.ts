import type { Clock, Digest, Tenant } from "../../common/ports.js";
import { type DigestUse, KEEP_MS } from "../../loader/index.js";
import type { CacheFile } from "../../util/cache-files.js";
import { evictionOrder } from "../../util/fair-share.js";
import type { IndexEntry } from "./protocol.js";

interface CachedModule {
  readonly files: CacheFile[];
  /** The tenants that use the module. Empty if it is not in use. */
  readonly users: Set<Tenant>;
  readonly isEvictable: true;
  size: number;
  ageMs: number;
}

/**
 * Orders files by priority, because the receiving replica may lack the time or cache space for all
 * of them. Modules in use come first, in reverse eviction order, so that one tenant cannot crowd
 * out the others. Unused modules follow, newest first.
 */
export function inCopyOrder(
  files: readonly CacheFile[],
  usesSince: (atMs: number) => Iterable<DigestUse>,
  clock: Clock,
): IndexEntry[] {
  const modules = new Map<Digest, CachedModule>();
  for (const file of files) {
    const module = modules.get(file.digest) ?? {
      files: [],
      users: new Set(),
      isEvictable: true,
      size: 0,
      ageMs: Infinity,
    };
    module.files.push(file);
    module.size += file.sizeBytes;
    module.ageMs = Math.min(module.ageMs, clock.nowMs() - file.modifiedAtMs);
    modules.set(file.digest, module);
  }
  const nowMs = clock.monotonicMs();
  for (const { atMs, digest, tenant } of usesSince(-Infinity)) {
    const module = modules.get(digest);
    if (module === undefined) continue;
    if (nowMs - atMs <= KEEP_MS) {
      // Prefer the usage log to modification times, because a snapshot is written after its call.
      if (module.users.size === 0) module.ageMs = Infinity;
      module.users.add(tenant);
    }
    module.ageMs = Math.min(module.ageMs, nowMs - atMs);
  }
  const oldestFirst = [...modules.values()].sort((a, b) => b.ageMs - a.ageMs);
  return [
    ...oldestFirst.filter(({ users }) => users.size === 0),
    ...evictionOrder(oldestFirst.filter(({ users }) => users.size > 0)),
  ]
    .reverse()
    .flatMap(({ ageMs, files }) =>
      files
        // The compiled code has the shorter file name, and must be copied before its snapshot.
        .sort((a, b) => a.name.length - b.name.length)
        .map(({ name, sizeBytes }) => ({
          name,
          sizeBytes,
          ageMs: Math.max(0, Math.round(ageMs)),
        })),
    );
}
