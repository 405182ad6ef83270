import { join } from "node:path";

import { afterEach, beforeEach, describe, expect, it, vi } from "vitest";

import type { Engine } from "../../../../src/engine/index.js";
import { fakeEngine } from "../../../function/fixtures.js";
import { runModule } from "../run-module.js";
import { inputOf, validate } from "../../validate/fixtures.js";
import { dirOf } from "../../../support/harness/workspace.js";

/** Takes 11 seconds to load a module. */
const engine: Partial<Engine> = {
  async load(...args) {
    await Promise.resolve();
    vi.advanceTimersByTime(11_000);
    return await fakeEngine(vi.fn()).load(...args);
  },
};

describe("cli/compile-progress", () => {
  beforeEach(() => {
    vi.useFakeTimers({ toFake: ["setInterval", "clearInterval"] });
  });
  afterEach(() => {
    vi.useRealTimers();
  });

  it.each([
    {
      name: "validate --resolve",
      run: (dir: string) =>
        validate(
          [
            join(dir, "input.yaml"),
            "--resolve",
            `--module-dir=${dir}`,
            "--output=json",
          ],
          { engine },
        ),
    },
    {
      name: "module inspect --compile",
      run: (dir: string) =>
        runModule(
          ["inspect", join(dir, "fn.wasm"), "--compile", "--output=json"],
          { engine },
        ),
    },
  ])(
    "$name prints progress to stderr, and only JSON to stdout",
    async ({ run }) => {
      const dir = dirOf({
        "fn.wasm": "\0asm\x01\0\0\0",
        "input.yaml": JSON.stringify(
          inputOf({ module: { type: "Path", path: "fn.wasm" } }),
        ),
      });

      const { code, stdout, stderr } = await run(dir);

      expect(code, stderr).toBe(0);
      expect(
        stderr.match(/running for \d+ s: compiling .*fn\.wasm/gu),
      ).toHaveLength(2);
      expect(JSON.parse(stdout)).toBeTypeOf("object");
    },
  );
});
