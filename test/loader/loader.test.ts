import { writeFileSync } from "node:fs";
import path from "node:path";
import { beforeEach, describe, expect, it } from "vitest";
import { LoaderError } from "../../src/loader/index.js";
import type { ModuleSource } from "../../src/common/ports.js";
import { createTestLoader, openScope } from "./loading.js";
import { tempDir } from "../support/harness/workspace.js";
import { sha256 } from "../support/digest.js";

const NO_CONTEXT = { credentialOf: () => null, redirectPolicy: null };

let dir: string;

beforeEach(() => {
  dir = tempDir();
});

describe("loader/loader", () => {
  it("resolves a Path source in place and records its use", async () => {
    writeFileSync(path.join(dir, "a.wasm"), "module");
    const { loader } = open({ moduleDir: dir });

    const found = await loader.resolve(at("a.wasm"), NO_CONTEXT, openScope());

    const { digest, description } = found.module;
    const filePath = path.join(dir, "a.wasm");
    expect(description).toBe("Path a.wasm");
    expect(await found.module.locate()).toEqual({
      digest,
      description,
      filePath,
      sizeBytes: 6,
    });
    expect(found.imageDigest).toBeNull();
    expect(found.warning).toBeNull();
    expect(await found.readModuleManifest(openScope())).toBeNull();
    expect([...loader.usesSince(-Infinity)]).toMatchObject([
      { digest },
      { digest: sha256("") },
    ]);
  });

  it("reads the module manifest of a Path source", async () => {
    writeFileSync(path.join(dir, "a.wasm"), "module");
    writeFileSync(path.join(dir, "a.yaml"), "abi: 1");
    const { loader } = open({ moduleDir: dir });

    const found = await loader.resolve(
      at("a.wasm", "a.yaml"),
      NO_CONTEXT,
      openScope(),
    );

    expect(await found.readModuleManifest(openScope())).toMatchObject({
      form: "file",
      bytes: Buffer.from("abi: 1"),
    });
  });

  it("counts a fetch when a module file is hashed, but not for module manifests or cache hits", async () => {
    const file = path.join(dir, "a.wasm");
    writeFileSync(file, "module");
    writeFileSync(path.join(dir, "a.yaml"), "abi: 1");
    const world = open({ moduleDir: dir });
    const { loader, counted } = world;
    // The digests of recently written files are not cached.
    world.advance(3_600_000);
    const resolve = async () => {
      const source = at("a.wasm", "a.yaml");
      const found = await loader.resolve(source, NO_CONTEXT, openScope());
      await found.readModuleManifest(openScope());
      return counted;
    };

    expect(await resolve()).toEqual(["fetched path"]);
    world.advance(10_000);
    expect(await resolve()).toEqual(["fetched path"]);
    writeFileSync(file, "another");
    expect(await resolve()).toEqual(["fetched path", "fetched path"]);
  });

  it("refuses a Path source without --module-dir", async () => {
    const { loader } = open({ moduleDir: null });

    const refusal = loader.resolve(at("a.wasm"), NO_CONTEXT, openScope());

    await expect(refusal).rejects.toThrow(LoaderError);
    await expect(refusal).rejects.toMatchObject({
      code: "module-dir-unset",
      message:
        "cannot resolve module: module Path a.wasm: the runtime has no --module-dir",
    });
  });

  it("lists the blob and manifest directories", () => {
    const { loader } = open({ moduleDir: null });

    expect(loader.directories()).toEqual([
      { kind: "blob", directory: path.join(dir, "cache/blobs") },
      { kind: "manifest", directory: path.join(dir, "cache/manifests") },
    ]);
  });

  it("throws cache-unwritable when the cache directory cannot be created", () => {
    writeFileSync(path.join(dir, "cache"), "a file");

    expect(() => open({ moduleDir: null })).toThrow(
      expect.objectContaining({ code: "cache-unwritable" }),
    );
  });
});

function open(options: { readonly moduleDir: string | null }) {
  return createTestLoader({ cacheDir: path.join(dir, "cache"), ...options });
}

function at(file: string, manifestPath: string | null = null): ModuleSource {
  return { type: "Path", path: file, manifestPath };
}
