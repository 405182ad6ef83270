import { createHmac, scrypt } from "node:crypto";
import { LRUCache } from "lru-cache";
import type { Digest } from "../../common/ports.js";

/** The key of an access record, which states that a location served a digest to an identity. */
export interface AccessKey {
  /** A canonical repository location, or a full URL whose query string may be a secret. */
  readonly location: string;
  readonly digest: Digest;
  /** See `accessIdentityOf`. */
  readonly identity: string;
  /** Whether the record states a refusal instead. Even an empty file then counts. */
  readonly isRefusal?: boolean;
}

/** A string key for in-memory maps. */
export function accessKey({ location, digest, identity }: AccessKey): string {
  return `${identity} ${digest} ${location}`;
}

/** Derives a record's file name, 64 hex digits, from its key. */
export type AccessName = (key: AccessKey) => Promise<string>;

const MAX_CACHED = 1000;
/**
 * An attacker who can read the directory, including the salt, needs about 10 ms and 4 MiB per
 * password guess.
 */
const SCRYPT = { N: 4096, r: 8, p: 1 } as const;
const STRETCHED_BYTES = 32;
const ANONYMOUS = "anonymous";

/**
 * Derives file names that do not reveal their key and resist brute-force guessing. The last 1000
 * names and scrypt results are cached.
 */
export function createAccessName(salt: Uint8Array): AccessName {
  const stretched = new LRUCache<string, Promise<Buffer>>({
    max: MAX_CACHED,
  });

  function stretch(identity: string): Promise<Buffer> {
    const known = stretched.get(identity);
    if (known !== undefined) return known;
    const pending = new Promise<Buffer>((resolve, reject) => {
      scrypt(identity, salt, STRETCHED_BYTES, SCRYPT, (error, key) => {
        if (error === null) resolve(key);
        else reject(error);
      });
    });
    stretched.set(identity, pending);
    pending.catch(() => stretched.delete(identity));
    return pending;
  }

  async function derive({
    location,
    digest,
    identity,
  }: AccessKey): Promise<string> {
    const identityBytes =
      identity === ANONYMOUS ? Buffer.from(ANONYMOUS) : await stretch(identity);
    const hmac = createHmac("sha256", salt);
    for (const part of [
      Buffer.from(location),
      Buffer.from(digest),
      identityBytes,
    ]) {
      // Length prefixes keep the boundaries between the key's fields unambiguous.
      const length = Buffer.alloc(8);
      length.writeBigUInt64BE(BigInt(part.length));
      hmac.update(length).update(part);
    }
    return hmac.digest("hex");
  }

  const names = new LRUCache<string, string>({ max: MAX_CACHED });
  return async (key) => {
    const name = names.get(accessKey(key)) ?? (await derive(key));
    names.set(accessKey(key), name);
    return name;
  };
}
