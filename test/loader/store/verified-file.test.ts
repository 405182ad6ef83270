import {
  appendFileSync,
  existsSync,
  readFileSync,
  renameSync,
  writeFileSync,
} from "node:fs";
import path from "node:path";
import { describe, expect, it } from "vitest";
import { verifyFile } from "../../../src/loader/store/verified-file.js";
import { tempDir } from "../../support/harness/workspace.js";
import { sha256 } from "../../support/digest.js";

const wanted = sha256("right");

describe("loader/store/verified-file", () => {
  it("does not remove a valid file that replaced the corrupt one during the read", async () => {
    const [file, next] = ["file", "next"].map((name) =>
      path.join(tempDir(), name),
    ) as [string, string];
    writeFileSync(file, "wrong");
    writeFileSync(next, "right");

    const result = await verifyFile(file, wanted, () => renameSync(next, file));

    expect(result).toEqual({ kind: "mismatch", got: sha256("wrong") });
    expect(readFileSync(file, "utf8")).toBe("right");
  });

  it("stops reading a file that grows", async () => {
    const file = path.join(tempDir(), "file");
    writeFileSync(file, "right");
    let reads = 0;

    const result = await verifyFile(file, wanted, () => {
      reads += 1;
      if (reads < 100) appendFileSync(file, "and more");
    });

    expect(result.kind).toBe("mismatch");
    expect(reads).toBe(2);
    expect(existsSync(file)).toBe(false);
  });
});
