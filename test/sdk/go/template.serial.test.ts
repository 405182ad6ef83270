import { mkdir } from "node:fs/promises";
import { join } from "node:path";

import { describe, expect, it, onTestFinished } from "vitest";

import { snapshotTaken, startFunction } from "../../support/harness/server.js";
import { buildExample, expectGreeting } from "../../support/examples.js";
import { missingTool } from "../../support/tools.js";
import { tempDir } from "../../support/harness/workspace.js";

describe.skipIf(missingTool("go"))("sdk/go/template", () => {
  it.each(["go-raw", "go"])(
    "%s returns the expected greeting from baseline code and from its snapshot",
    async (example) => {
      const dir = tempDir();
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
