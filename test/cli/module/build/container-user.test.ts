import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";

import { describe, expect, it } from "vitest";

import { dirOf, tempDir } from "../../../support/harness/workspace.js";
import { runModule } from "../run-module.js";

/** Returns the variables that a builder gets. */
async function builderEnv(env: Record<string, string>) {
  const dir = dirOf({
    "wasmfn/wasmfn.go": "",
    "wasmfn.yaml": "abi: 1\nname: a\n",
    build: "# wasmfn/build.go\nname=\nenv > out/a.wasm",
  });
  const { code, stderr } = await runModule(["build", dir], {
    env: { PATH: process.env["PATH"], XDG_CACHE_HOME: tempDir(), ...env },
  });
  expect(code, stderr).toBe(0);
  return readFileSync(join(dir, "out/a.wasm"), "utf8");
}

describe("module build as a container's numeric user", () => {
  it.each([
    { variable: "npm_config_cache", path: ".npm" },
    { variable: "CARGO_HOME", path: ".cargo" },
    { variable: "GOPATH", path: "go" },
  ])(
    "moves $variable into its cache, unless /$path is mounted",
    async ({ variable, path }) => {
      const moved = new RegExp(`^${variable}=.*/toolchains/${path}$`, "mu");

      // `npm run` exports its default.
      const env = await builderEnv({ HOME: "/", npm_config_cache: "/.npm" });

      expect(moved.test(env)).toBe(!existsSync(`/${path}`));
    },
  );

  it("keeps the locations that the user has set", async () => {
    const env = await builderEnv({
      HOME: "/",
      GOPATH: "/mine",
      NPM_CONFIG_CACHE: "/mine",
    });

    expect(env).toMatch(/^GOPATH=\/mine$/mu);
    expect(env).not.toMatch(/npm_config_cache|GOFLAGS/u);
  });

  it("moves nothing for a user with a home directory", async () => {
    expect(await builderEnv({ HOME: tempDir() })).not.toContain(
      "adapters/toolchains",
    );
  });
});
