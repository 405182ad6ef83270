import { mkdir, mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { describe, expect, it, onTestFinished } from "vitest";

import { snapshotTaken, startFunction } from "../../../bench/server-process.js";
import { buildExample, expectGreeting } from "../../support/examples.js";
import { missingTool } from "../../support/tools.js";

describe.skipIf(missingTool("go"))("integration/examples-go", () => {
  it.each(["go-raw", "go"])(
    "%s returns the expected greeting from baseline code and from its snapshot",
    async (example) => {
      const dir = await mkdtemp(join(tmpdir(), "examples-test-"));
      onTestFinished(() => rm(dir, { recursive: true, force: true }));
      await mkdir(join(dir, "modules"));
      await buildExample(example, dir);
      const server = await startFunction({
        moduleDir: join(dir, "modules"),
        cacheDir: join(dir, "cache"),
        flags: ["--fast-first-compile"],
      });
      onTestFinished(async () => void (await server.stop()));
      const greet = () => expectGreeting(example, dir, server.address);

      await greet();
      expect(await snapshotTaken(server)).not.toHaveProperty("warmUpSkipped");
      await greet();
    },
    900_000,
  );
});
