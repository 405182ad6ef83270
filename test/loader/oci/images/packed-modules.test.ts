import { writeFileSync } from "node:fs";
import path from "node:path";
import { beforeEach, describe, expect, it, vi } from "vitest";
import type { ScriptedRegistry } from "../../../support/harness/registry/scripted-registry.js";
import { pinned, openScope } from "../../loading.js";
import { addImageOf, packed } from "../../one-layer.js";
import { createRig, pull, type Rig, WASM } from "../../pulling.js";
import { fileNameOf } from "../../store/store-content.js";
import { createPackedModules } from "../../../../src/loader/oci/images/packed-modules.js";
import { createDownloads } from "../../../../src/loader/cache/downloads.js";
import { realClock } from "../../../function/fixtures.js";

let rig: Rig;
let registry: ScriptedRegistry;

beforeEach(async () => {
  rig = createRig();
  registry = await rig.registry();
});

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

  it("does not unpack a second time after an error that is not the disk's", async () => {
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
    expect(write).toHaveBeenCalledOnce();
  });
});
