import { mkdirSync, readdirSync, writeFileSync } from "node:fs";
import path from "node:path";

import { beforeEach, describe, expect, it } from "vitest";

import { sweepRecords } from "../../../src/loader/store/retention.js";
import { tempDir } from "../../support/harness/workspace.js";
import { recordingLogger, setTime } from "./fixtures.js";

const BLOCK_BYTES = 4096;

let cacheDir: string;
let log: ReturnType<typeof recordingLogger>;

beforeEach(() => {
  cacheDir = tempDir();
  log = recordingLogger();
});

function put(kind: string, digit: string, ageHours: number, blocks = 1): void {
  const name = digit.repeat(64) + (kind === "access" ? "" : ".json");
  const filePath = path.join(cacheDir, kind, name);
  mkdirSync(path.dirname(filePath), { recursive: true });
  writeFileSync(filePath, Buffer.alloc((blocks - 1) * BLOCK_BYTES + 1));
  setTime(filePath, Date.now() - ageHours * 3_600_000);
}

/** Returns the first character of each remaining file. */
async function sweep(kind, blocks: number): Promise<string> {
  await sweepRecords(
    cacheDir,
    kind,
    Date.now(),
    log.logger,
    blocks * BLOCK_BYTES,
  );
  return readdirSync(path.join(cacheDir, kind))
    .map((name) => name[0])
    .join("");
}

describe("loader/store/retention sweepRecords", () => {
  it.each(["access", "refs", "signatures"])(
    "removes the least recently used records from %s, and only above the limit",
    async (kind) => {
      for (const [years, digit] of [..."abcd"].entries())
        put(kind, digit, years * 8760);
      writeFileSync(path.join(cacheDir, kind, "salt"), "");

      expect(await sweep(kind, 4)).toBe("abcds");
      expect(await sweep(kind, 3)).toBe("abs");
    },
  );

  it("keeps a large record in use before small unused ones, but after small ones in use", async () => {
    put("signatures", "a", 1);
    put("signatures", "b", 0, 8);
    put("signatures", "c", 5);
    put("signatures", "d", 5);

    expect(await sweep("signatures", 10)).toBe("ab");
    expect(await sweep("signatures", 8)).toBe("a");
  });

  it("logs a failure at debug level and resolves", async () => {
    writeFileSync(path.join(cacheDir, "access"), "");

    await sweepRecords(cacheDir, "access", Date.now(), log.logger);

    expect(log.lines).toMatchObject([
      { level: "debug", fields: { reason: "ENOTDIR" } },
    ]);
  });
});
