import { mkdirSync, readdirSync, utimesSync, writeFileSync } from "node:fs";
import path from "node:path";
import { beforeEach, describe, expect, it } from "vitest";
import { sweepRecords } from "../../../src/loader/store/sweeper.js";
import { recordingLogger } from "./fixtures.js";
import { tempDir } from "../../support/harness/workspace.js";

const NAMES = ["a", "b", "c", "d"].map((digit) => digit.repeat(64));

let dir: string;
let log: ReturnType<typeof recordingLogger>;

beforeEach(() => {
  dir = path.join(tempDir(), "access");
  log = recordingLogger();
  mkdirSync(dir);
  for (const [age, name] of NAMES.entries()) put(name, age);
  put("salt", 100);
});

/** Writes a record that was last used `ageHours` ago. */
function put(name: string, ageHours: number): void {
  const filePath = path.join(dir, name);
  writeFileSync(filePath, "{}");
  const atS = Date.now() / 1000 - ageHours * 3600;
  utimesSync(filePath, atS, atS);
}

describe("loader/store/sweeper sweepRecords", () => {
  it("removes only the least recently used records", async () => {
    expect(await sweepRecords(dir, log.logger, 2)).toBe(2);

    expect(readdirSync(dir).sort()).toEqual([NAMES[0], NAMES[1], "salt"]);
  });

  it("counts cached tag resolutions as records", async () => {
    put(`${"e".repeat(64)}.json`, 50);

    expect(await sweepRecords(dir, log.logger, 4)).toBe(1);
    expect(readdirSync(dir)).not.toContain(`${"e".repeat(64)}.json`);
  });

  it("removes nothing below the limit", async () => {
    expect(await sweepRecords(dir, log.logger)).toBe(0);
    expect(readdirSync(dir)).toHaveLength(5);
  });

  it("logs a failure at debug level and resolves", async () => {
    expect(await sweepRecords(`${dir}/salt`, log.logger, 0)).toBe(0);

    expect(log.lines).toEqual([
      {
        level: "debug",
        fields: { path: `${dir}/salt`, reason: "ENOTDIR" },
        message: "cannot sweep records",
      },
    ]);
  });
});
