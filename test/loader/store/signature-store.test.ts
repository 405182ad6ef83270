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
  it("stays within its limit between sweeps, and keeps an ordinary signature in use", async () => {
    const cacheDir = tempDir();
    const { logger, lines } = recordingLogger();
    const open = () => createSignatureStore(cacheDir, manualClock(), logger);
    const digest = sha256(Buffer.from("module"));
    const copy = (n: number) => ({ location: `reg.test/copy-${n}`, digest });
    // Each record is about 100 bytes smaller than 2 MiB. The limit counts bytes, not characters.
    const large: Evidence = { kind: "bundle", text: "é".repeat(MiB - 64) };
    const store = open();

    const small: Evidence = { kind: "bundle", text: "{}" };

    await store.keep(copy(0), small);
    for (let n = 1; n <= 70; n++) await store.keep(copy(n), large);

    expect(
      readdirSync(path.join(cacheDir, "signatures")).length,
    ).toBeLessThanOrEqual(65);
    expect(await open().read(copy(0))).toEqual([small]);
    expect(await open().read(copy(1))).toBeNull();
    expect(await open().read(copy(70))).toEqual([large]);
    expect(lines).toEqual([]);
  });
});
