import { join } from "node:path";

import { describe, expect, it, onTestFinished } from "vitest";

import { startScriptedRegistry } from "../../support/harness/registry/scripted-registry.js";
import { realClock } from "../../function/fixtures.js";
import { runModule } from "./run-module.js";
import { dirOf } from "../../support/harness/workspace.js";
import { sha256 } from "../../support/digest.js";

const MANIFEST = '{"abi":1}';

describe("cli/module with a registry that returns 503 after 20 s", () => {
  it.each(
    ["inspect", "pull"].flatMap((command) => [
      { command, what: "an artifact", path: "/v2/a/b/manifests/v1" },
      {
        command,
        what: "a module manifest",
        path: `/v2/a/b/blobs/${sha256(MANIFEST)}`,
      },
      { command, what: "a token", path: "/token" },
    ]),
  )(
    "module $command retries the request for $what",
    async ({ command, path }) => {
      const registry = await startScriptedRegistry();
      onTestFinished(() => registry.stop());
      const wasm = Buffer.from("\0asm\x01\0\0\0 a module");
      registry.addModule("a/b", { wasm, manifest: MANIFEST, tag: "v1" });
      registry.requireBearer(null);
      let aheadMs = 0;
      registry.intercept((request) => {
        if (request.path !== path || aheadMs > 0) return "pass";
        aheadMs = 20_000;
        return { status: 503 };
      });
      const output = `--output-file=${join(dirOf(), "fn.wasm")}`;

      const { code, stderr } = await runModule(
        [
          command,
          `${registry.authority}/a/b:v1`,
          ...(command === "pull" ? [output] : []),
        ],
        {
          clock: {
            ...realClock,
            monotonicMs: () => realClock.monotonicMs() + aheadMs,
          },
        },
      );

      expect(aheadMs, stderr).toBe(20_000);
      expect(code, stderr).toBe(0);
    },
  );
});
