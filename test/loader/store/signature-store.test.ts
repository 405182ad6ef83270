import { readdirSync } from "node:fs";
import path from "node:path";

import { describe, expect, it } from "vitest";

import type { Evidence } from "../../../src/loader/signatures/evidence.js";
import { createSignatureStore } from "../../../src/loader/store/signature-store.js";
import { manualClock, recordingLogger } from "./fixtures.js";
import { tempDir } from "../../support/harness/workspace.js";
import { sha256 } from "../../support/digest.js";

const MiB = 1024 * 1024;

describe("loader/store/signature-store", () => {
  it("stops writing after 128 MiB, warns once, and writes again after a restart", async () => {
    const cacheDir = tempDir();
    const { logger, lines } = recordingLogger();
    const open = () => createSignatureStore(cacheDir, manualClock(), logger);
    const digest = sha256(Buffer.from("module"));
    const copy = (n: number) => ({ location: `reg.test/copy-${n}`, digest });
    // Each record is about 100 bytes smaller than 2 MiB. The limit counts bytes, not characters.
    const large: Evidence = { kind: "bundle", text: "é".repeat(MiB - 64) };
    const store = open();

    for (let n = 0; n < 64; n++) await store.keep(copy(n), large);
    // The remaining 5 KiB have room for one small record, which counts as 4 KiB.
    await store.keep(copy(64), null);
    expect(lines).toEqual([]);
    await store.keep(copy(65), null);
    await store.keep(copy(66), large);

    expect(readdirSync(path.join(cacheDir, "signatures"))).toHaveLength(65);
    expect(await store.read(copy(0))).toEqual([large]);
    expect(await store.read(copy(65))).toBeNull();
    expect(lines).toMatchObject([
      { fields: { reason: "this process has written 128 MiB of signatures" } },
    ]);
    const restarted = open();
    await restarted.keep(copy(65), null);
    expect(await restarted.read(copy(65))).toEqual([]);
  });
});
