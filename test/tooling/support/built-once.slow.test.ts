import { writeFile } from "node:fs/promises";

import { describe, expect, it, vi } from "vitest";

import { builtOnce } from "../../support/built-once.js";

describe("support/built-once", () => {
  it("shares one build between concurrent and later callers", async () => {
    const build = vi.fn((file) => writeFile(file, "module"));
    const read = async () => String(await builtOnce("a/b", build));

    expect(await Promise.all([read(), read()])).toEqual(["module", "module"]);
    expect(await read()).toBe("module");
    expect(build).toHaveBeenCalledOnce();
  });

  it("does not keep the output of a failed build", async () => {
    const failed = builtOnce("fails", async (file) => {
      await writeFile(file, "partial");
      throw new Error("no space");
    });
    await expect(failed).rejects.toThrow("no space");

    const module = await builtOnce("fails", (file) =>
      writeFile(file, "complete"),
    );

    expect(String(module)).toBe("complete");
  });
});
