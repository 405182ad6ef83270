import { afterEach, beforeEach, describe, expect, it } from "vitest";

import {
  createModuleChecker,
  type ModuleChecker,
} from "../../../src/engine/compile/module-checker.js";
import {
  clock,
  createLogCollector,
  MiB,
  writeModule,
} from "../../support/engine.js";
import { guest } from "../../support/guests.js";
import { recordingMetrics } from "../../function/fixtures.js";
import { tempDir } from "../../support/harness/workspace.js";

let dir: string;
let checker: ModuleChecker;
beforeEach(() => {
  dir = tempDir();
  checker = createModuleChecker(
    {
      stackLimitBytes: 512 * 1024,
      memoryLimitBytes: 512 * MiB,
      timeoutLimitMs: 1_000,
      maxResponseBytes: MiB,
      maxConcurrentCompiles: 1,
    },
    clock,
    createLogCollector().logger,
    recordingMetrics(),
  );
});
afterEach(() => {
  checker.close();
});

describe("engine/compile/module-checker", () => {
  it.each([
    { name: "v1/hello", abi: 1 },
    { name: "v2/hello", abi: 2 },
    { name: "p2/stdio", abi: 2 },
  ])("returns the ABI version of $name", async ({ name, abi }) => {
    const module = await writeModule(dir, "Path m.wasm", await guest(name));

    expect(await checker.check(module)).toEqual({ abi });
  });

  it("refuses an invalid module with the same error as the engine", async () => {
    const module = await writeModule(
      dir,
      "Path m.wasm",
      await guest("shape/no-run"),
    );

    await expect(checker.check(module)).rejects.toMatchObject({
      code: "module-invalid",
      message: expect.stringMatching(
        /^module .* cannot be loaded: export wasmfn_run: expected a function /,
      ),
    });
  });
});
