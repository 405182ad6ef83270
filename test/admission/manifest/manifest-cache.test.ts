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

  it("evicts the least recently used manifest beyond 256", () => {
    const { cache, read } = countingCache();
    for (let n = 0; n < 256; n++) cache.get(manifest(n));
    cache.get(manifest(0));

    cache.get(manifest(256));

    expect(read).toHaveBeenCalledTimes(257);
    cache.get(manifest(0));
    expect(read).toHaveBeenCalledTimes(257);
    cache.get(manifest(1));
    expect(read).toHaveBeenCalledTimes(258);
  });

  it("caches at most 2 MiB of manifests", () => {
    const { cache, read } = countingCache();
    const bytes = utf8(`{"abi": 2}${" ".repeat(64 * 1024 - 10)}`);
    for (let n = 0; n < 32; n++) cache.get({ ...manifest(n), bytes });
    cache.get({ ...manifest(0), bytes });
    expect(read).toHaveBeenCalledTimes(32);

    cache.get(manifest(32));

    cache.get({ ...manifest(1), bytes });
    expect(read).toHaveBeenCalledTimes(34);
  });

  it("returns an error for an empty manifest and for one larger than the cache", () => {
    const { cache } = countingCache();

    expect(cache.get({ ...manifest(1), bytes: new Uint8Array() }).kind).toBe(
      "error",
    );
    expect(
      cache.get({ ...manifest(2), bytes: new Uint8Array(3 * 1024 * 1024) }),
    ).toMatchObject({ kind: "error" });
  });
});

function countingCache() {
  const read = vi.fn(readModuleManifest);
  return { cache: createManifestCache(read), read };
}

function manifest(n: number): ModuleManifestBytes {
  const digest: Digest = `sha256:${n.toString(16).padStart(64, "0")}`;
  return { form: "layer", digest, bytes: utf8('{"abi": 2}') };
}
