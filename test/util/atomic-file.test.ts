import {
  mkdirSync,
  readdirSync,
  readFileSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import path from "node:path";
import { beforeEach, describe, expect, it } from "vitest";

import {
  isLeftover,
  writeFileAtomic,
  writeFileAtomicSync,
} from "../../src/util/atomic-file.js";
import { tempDir } from "../support/harness/workspace.js";

let directory: string;
let target: string;

beforeEach(() => {
  directory = tempDir();
  target = path.join(directory, "target");
});

const contents = () =>
  Object.fromEntries(
    readdirSync(directory).map((name) => [
      name,
      readFileSync(path.join(directory, name), "utf8"),
    ]),
  );

describe.each([
  { name: "writeFileAtomic", run: writeFileAtomic },
  { name: "writeFileAtomicSync", run: writeFileAtomicSync },
])("util/atomic-file $name", ({ run }) => {
  const write = async (...args: Parameters<typeof writeFileAtomicSync>) =>
    await run(...args);

  it.each([{}, { fsync: "none" as const }, { exclusive: true }])(
    "creates a private file and leaves no temporary file with the options %j",
    async (options) => {
      await write(target, "new", options);

      expect(contents()).toEqual({ target: "new" });
      expect(statSync(target).mode & 0o777).toBe(0o600);
    },
  );

  it("replaces a symbolic link instead of following it", async () => {
    writeFileSync(path.join(directory, "other"), "old");
    symlinkSync("other", target);

    await write(target, "new", {});

    expect(contents()).toEqual({ other: "old", target: "new" });
  });

  it("keeps an existing file when exclusive", async () => {
    writeFileSync(target, "old");

    await expect(
      write(target, "new", { exclusive: true }),
    ).rejects.toMatchObject({ code: "EEXIST" });

    expect(contents()).toEqual({ target: "old" });
  });

  it("removes the temporary file when publishing fails", async () => {
    mkdirSync(target);

    await expect(write(target, "new", {})).rejects.toThrow("EISDIR");

    expect(readdirSync(directory)).toEqual(["target"]);
  });
});

describe("util/atomic-file", () => {
  it("writes nothing when shouldPublish cancels", async () => {
    const shouldPublish = () => Promise.resolve(false);

    expect(await writeFileAtomic(target, "new", { shouldPublish })).toBe(false);
    expect(contents()).toEqual({});
  });

  it("uses temporary names that sweepers remove after an hour", async () => {
    let name = "";
    await writeFileAtomic(target, "new", {
      onStep(step) {
        if (step === "synced") [name = ""] = readdirSync(directory);
      },
    });

    expect(name).toMatch(/^\.tmp-[0-9a-f]{24}$/u);
    expect(isLeftover(name, 0, 3_600_000)).toBe(false);
    expect(isLeftover(name, 0, 3_600_001)).toBe(true);
    expect(isLeftover("target", 0, 3_600_001)).toBe(false);
  });
});
