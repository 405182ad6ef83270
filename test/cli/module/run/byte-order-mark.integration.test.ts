import { writeFile } from "node:fs/promises";
import { join } from "node:path";

import { expect, it } from "vitest";

import { echoWithoutMeta } from "../../../support/canned-module.js";
import { tempDir } from "../../../support/harness/workspace.js";
import { moduleRun } from "../../../support/harness/command.js";

it("module run keeps a byte order mark at the start of a string", async () => {
  const dir = tempDir();
  // The echo module returns its Input as the context.
  const module = join(dir, "echo.wasm");
  await writeFile(module, await echoWithoutMeta());

  const { stdout } = await moduleRun(
    [module, "--config", '{"csv": "\\ufeffa,b"}', "--output", "json"],
    { XDG_CACHE_HOME: dir },
  );

  expect(JSON.parse(stdout).context.config).toEqual({ csv: "\ufeffa,b" });
});
