import { join } from "node:path";

import { describe, expect, it } from "vitest";

import { sourceCommit } from "../../../../scripts/lib/commit.mjs";
import { project } from "../../../support/harness/workspace.js";

async function newClone() {
  const { dir, run } = project({ "vendor/package.json": "{}" });
  const author = "-c user.name=test -c user.email=test@localhost";
  await run(`git init && git ${author} commit --allow-empty --message first`);
  return { dir, head: (await run("git rev-parse HEAD")).trim() };
}

describe("scripts/lib/commit", () => {
  it("returns the HEAD of a clone", async () => {
    const { dir, head } = await newClone();

    expect(sourceCommit(dir, {})).toBe(head);
  });

  it("prefers FUNCTION_WASM_COMMIT", async () => {
    const { dir } = await newClone();

    expect(sourceCommit(dir, { FUNCTION_WASM_COMMIT: "abc" })).toBe("abc");
  });

  it("ignores a repository that only surrounds the sources", async () => {
    const { dir } = await newClone();

    expect(sourceCommit(join(dir, "vendor"), {})).toBe("unknown");
  });

  it("returns unknown if Git fails", () => {
    const { dir } = project({ ".git": "gitdir: missing" });

    expect(sourceCommit(dir, {})).toBe("unknown");
  });
});
