/**
 * Views of the stores for a loader that behaves as if its cache were empty. They add records to the
 * cache, but neither read nor delete the existing ones, which a server may depend on.
 */
import { accessKey } from "./access-name.js";
import type { AccessStore } from "./access-store.js";
import type { SignatureStore } from "./signature-store.js";

/** Without an access record, a loader downloads content even if it is cached. */
export function withoutStoredAccess(store: AccessStore): AccessStore {
  const own = new Map<string, number>();
  return {
    records: store.records,
    addTag: () => Promise.resolve(),
    hasTag: () => Promise.resolve(false),
    provedAt: (key) => Promise.resolve(own.get(accessKey(key)) ?? null),
    async record(key, atMs) {
      own.set(accessKey(key), atMs);
      await store.record(key, atMs);
    },
    forget(key) {
      own.delete(accessKey(key));
      return Promise.resolve();
    },
  };
}

export function withoutStoredSignatures(store: SignatureStore): SignatureStore {
  return { ...store, read: () => Promise.resolve(null) };
}
