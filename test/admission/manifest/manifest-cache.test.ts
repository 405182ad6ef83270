import { describe, expect, it, vi } from "vitest";

import { createManifestCache } from "../../../src/admission/manifest/manifest-cache.js";
import { readModuleManifest } from "../../../src/admission/manifest/read-manifest.js";
import type { Digest, ModuleManifestBytes } from "../../../src/common/ports.js";
import { utf8 } from "./fixtures.js";

describe("admission/manifest/manifest-cache", () => {
  it("reads a manifest once", () => {
    const { cache, read } = countingCache();

    const first = cache.get(manifest(1));
    const second = cache.get(manifest(1));

    expect(first).toEqual(readModuleManifest("layer", manifest(1).bytes));
    expect(second).toBe(first);
    expect(read).toHaveBeenCalledTimes(1);
  });

  it("caches a parse failure", () => {
    const { cache, read } = countingCache();
    const broken = { ...manifest(1), bytes: utf8("{}") };

    expect(cache.get(broken)).toEqual({
      kind: "error",
      message: "abi is required",
    });
    expect(cache.get(broken)).toMatchObject({ kind: "error" });
    expect(read).toHaveBeenCalledTimes(1);
  });

  it("caches file and layer forms separately, because their rules differ", () => {
    const { cache } = countingCache();
    const layer = { ...manifest(1), bytes: utf8('{"abi": 2, "later": 1}') };

    expect(cache.get(layer).kind).toBe("ok");
    expect(cache.get({ ...layer, form: "file" }).kind).toBe("error");
    expect(cache.get(layer).kind).toBe("ok");
  });

  it("parses each distinct digest", () => {
    const { cache, read } = countingCache();

    cache.get(manifest(1));
    cache.get(manifest(2));

    expect(read).toHaveBeenCalledTimes(2);
  });

  it("evicts the least recently used manifest beyond 1,024", () => {
    const { cache, read } = countingCache();
    for (let n = 0; n < 1_024; n++) cache.get(manifest(n));
    cache.get(manifest(0));

    cache.get(manifest(1_024));

    expect(read).toHaveBeenCalledTimes(1_025);
    cache.get(manifest(0));
    expect(read).toHaveBeenCalledTimes(1_025);
    cache.get(manifest(1));
    expect(read).toHaveBeenCalledTimes(1_026);
  });

  it("keeps 256 manifests that each describe 50 fields, five of them with a pattern", () => {
    const { cache, read } = countingCache();
    const fields = Array.from({ length: 50 }, (_, at) => [
      `field${at}`,
      {
        type: "string",
        description: "The name of the bucket that stores the backups.",
        ...(at < 5 && { pattern: `^[a-z0-9][-a-z0-9]*${at}$` }),
      },
    ]);
    const bytes = withSchema({ properties: Object.fromEntries(fields) });

    for (let n = 0; n < 2 * 256; n++)
      expect(cache.get({ ...manifest(n % 256), bytes }).kind).toBe("ok");

    expect(read).toHaveBeenCalledTimes(256);
  });

  it("keeps few manifests with many patterns, and evicts only those of their tenant", () => {
    const { cache, read } = countingCache();
    const anyOf = Array.from({ length: 100 }, (_, at) => ({
      pattern: String.raw`\pL\pL${at}`,
    }));
    const costly = (n: number) => ({
      ...manifest(n),
      bytes: withSchema({ anyOf }),
    });
    cache.get(manifest(100));
    cache.get(manifest(101), "other");

    for (let n = 0; n < 16; n++)
      expect(cache.get(costly(n), "a").kind).toBe("ok");

    cache.get(manifest(100));
    cache.get(manifest(101), "other");
    expect(read).toHaveBeenCalledTimes(18);
    cache.get(costly(0), "a");
    expect(read).toHaveBeenCalledTimes(19);
  });

  it("returns an error for an empty manifest and for an oversized one", () => {
    const { cache } = countingCache();

    expect(cache.get({ ...manifest(1), bytes: new Uint8Array() }).kind).toBe(
      "error",
    );
    expect(
      cache.get({ ...manifest(2), bytes: new Uint8Array(3 * 1024 * 1024) }),
    ).toMatchObject({ kind: "error" });
  });
});

function withSchema(schema) {
  return utf8(JSON.stringify({ abi: 2, config: { schema } }));
}

function countingCache() {
  const read = vi.fn(readModuleManifest);
  return { cache: createManifestCache(read), read };
}

function manifest(n: number): ModuleManifestBytes {
  const digest: Digest = `sha256:${n.toString(16).padStart(64, "0")}`;
  return { form: "layer", digest, bytes: utf8('{"abi": 2}') };
}
