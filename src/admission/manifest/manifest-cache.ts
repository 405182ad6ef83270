import type {
  ModuleManifestBytes,
  Parsed,
  Tenant,
} from "../../common/ports.js";
import { evictionOrder } from "../../util/fair-share.js";
import type { ModuleManifest } from "./manifest.js";
import { readModuleManifest } from "./read-manifest.js";

/** A cache of parsed module manifests. */
export interface ManifestCache {
  /**
   * Like `readManifest`, but cached by digest and form. Failures are cached too.
   * @param tenant who is charged for the entry; by default, the platform
   */
  get(manifest: ModuleManifestBytes, tenant?: Tenant): Parsed<ModuleManifest>;
}

interface Entry {
  readonly key: string;
  readonly parsed: Parsed<ModuleManifest>;
  readonly users: Set<Tenant>;
  readonly size: number;
  readonly isEvictable: true;
}

const maxBytes = 64 * 1024 * 1024;
/** The least that an entry is charged, which limits their number to 1,024. */
const minEntryBytes = maxBytes / 1024;
/** The memory of a manifest's strings, `enum` values and requirements, for each byte of its text. */
const bytesPerTextByte = 12;

/**
 * Creates a cache of 64 MiB. When it is full, it evicts the least recently used manifest of the tenant
 * with the highest usage.
 * @param read for tests
 */
export function createManifestCache(read = readModuleManifest): ManifestCache {
  /** Ordered from least to most recently used. */
  const entries = new Map<string, Entry>();
  let totalBytes = 0;

  function add(
    key: string,
    { form, bytes }: ModuleManifestBytes,
    tenant: Tenant,
  ): Entry {
    const parsed = read(form, bytes);
    const size = Math.max(minEntryBytes, memoryBytesOf(parsed, bytes));
    totalBytes += size;
    if (totalBytes > maxBytes) makeRoom({ tenant, size });
    return { key, parsed, users: new Set(), size, isEvictable: true };
  }

  function makeRoom(adding: { tenant: Tenant; size: number }): void {
    for (const { key, size } of evictionOrder([...entries.values()], adding)) {
      entries.delete(key);
      totalBytes -= size;
      if (totalBytes <= maxBytes) return;
    }
  }

  return {
    get(manifest, tenant = null) {
      const key = `${manifest.form} ${manifest.digest}`;
      const entry = entries.get(key) ?? add(key, manifest, tenant);
      entry.users.add(tenant);
      entries.delete(key);
      entries.set(key, entry);
      return entry.parsed;
    },
  };
}

/** An upper estimate of the memory that a parsed manifest keeps. */
export function memoryBytesOf(
  parsed: Parsed<ModuleManifest>,
  text: Uint8Array,
): number {
  const schema = parsed.kind === "ok" ? parsed.value.configSchema : null;
  return bytesPerTextByte * text.length + (schema?.memoryBytes ?? 0);
}
