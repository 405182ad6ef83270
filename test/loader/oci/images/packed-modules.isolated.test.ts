import fs, { rmSync, writeFileSync } from "node:fs";
import path from "node:path";
import { setImmediate as nextTurn } from "node:timers/promises";
import { afterEach, beforeEach, describe, expect, it, vi } from "vitest";
import type { ScriptedRegistry } from "../../../support/harness/registry/scripted-registry.js";
import { pinned, openScope } from "../../loading.js";
import { addImageOf, packed } from "../../one-layer.js";
import { createRig, pull, type Rig, WASM } from "../../pulling.js";
import { fileNameOf } from "../../store/store-content.js";
import { createPackedModules } from "../../../../src/loader/oci/images/packed-modules.js";
import { createDownloads } from "../../../../src/loader/cache/downloads.js";
import { FAILURE_TTL_MS } from "../../../../src/loader/single-flight.js";
import { realClock } from "../../../function/fixtures.js";

let rig: Rig;
let registry: ScriptedRegistry;

beforeEach(async () => {
  rig = createRig();
  registry = await rig.registry();
});

afterEach(() => vi.restoreAllMocks());

describe("loader/oci/images/packed-modules", () => {
  it("unpacks a module again from the cached layer after its file is modified", async () => {
    const digest = addImageOf(packed(WASM), registry);
    const source = pinned(`${registry.authority}/a/b`, digest);
    const loading = rig.loader();
    const before = await pull(loading, source);
    await registry.stop();
    const file = path.join(rig.cacheDir, "blobs", fileNameOf(WASM));
    const change = () => writeFileSync(file, "\0asm\x01\0\0\0 hostile");

    change();
    const sameProcess = await pull(loading, source);
    change();
    const nextProcess = await pull(rig.loader(), source);

    expect(before.bytes).toEqual(WASM);
    expect([sameProcess, nextProcess]).toEqual([before, before]);
  });

  it.each(["ENOENT", "EMFILE", "EIO"])(
    "fails the pull if opening the cached layer fails with %s, and then recovers",
    async (code) => {
      const digest = addImageOf(packed(WASM), registry);
      const source = pinned(`${registry.authority}/a/b`, digest);
      const loading = rig.loader();
      vi.spyOn(fs, "open").mockImplementationOnce(
        (file, _flags, _mode, done) => {
          if (code === "ENOENT") rmSync(file);
          done(Object.assign(new Error(code), { code }));
        },
      );

      await expect(pull(loading, source)).rejects.toMatchObject({
        code: "load-failed",
        detail: code,
      });
      loading.advance(FAILURE_TTL_MS + 1);

      expect((await pull(loading, source)).bytes).toEqual(WASM);
    },
  );

  it("neither opens the layer nor retries if the store fails with an error that is not the disk's", async () => {
    const open = vi.spyOn(fs, "open");
    const write = vi.fn().mockRejectedValue(new Error("not a tar archive"));
    const blobs = { obtain: () => ({ filePath: import.meta.filename }) };
    const downloads = createDownloads(null, null, realClock, null);
    const modules = createPackedModules(
      { write },
      blobs,
      downloads,
      1,
      realClock,
    );

    await expect(modules.unpack({}, 1, {}, openScope())).rejects.toThrow("tar");
    await nextTurn();

    expect(write).toHaveBeenCalledOnce();
    expect(open).not.toHaveBeenCalled();
  });
});
