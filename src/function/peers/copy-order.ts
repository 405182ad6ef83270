import type { Clock, Digest, Tenant } from "../../common/ports.js";
import type { ArtifactFile } from "../../engine/index.js";
import { type DigestUse, KEEP_MS } from "../../loader/index.js";
import { evictionOrder } from "../../util/fair-share.js";
import type { IndexEntry } from "./protocol.js";

interface CachedModule {
  readonly files: ArtifactFile[];
  /** The tenants that use the module. Empty if it is not in use. */
  readonly users: Set<Tenant>;
  readonly isEvictable: true;
  size: number;
  ageMs: number;
}

/**
 * Orders files for a replica that may have time or room for only some. Modules in use come first, in the
 * reverse order of eviction, so one tenant cannot crowd out the others. The rest follows, newest first.
 */
export function inCopyOrder(
  files: readonly ArtifactFile[],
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
  for (const { atMs, digest, tenant } of usesSince(nowMs - KEEP_MS)) {
    const module = modules.get(digest);
    if (module === undefined) continue;
    // A sweep updates the modification time of all modules in use together, so the use log is more exact.
    if (module.users.size === 0) module.ageMs = Infinity;
    module.users.add(tenant);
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
        // The shorter name is the code, which must come before its snapshot.
        .sort((a, b) => a.name.length - b.name.length)
        .map(({ name, sizeBytes }) => ({
          name,
          sizeBytes,
          ageMs: Math.max(0, Math.round(ageMs)),
        })),
    );
}
