import { execFile } from "node:child_process";
import { existsSync } from "node:fs";
import { readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { promisify } from "node:util";

import { beforeAll, describe, expect, it } from "vitest";

import { textOf } from "../../support/committed-files.js";
import { missingTool } from "../../support/tools.js";
import { project, tempDir } from "../../support/harness/workspace.js";
import { PROGRAM, moduleRun } from "../../support/harness/command.js";

const exec = promisify(execFile);
const TEMPLATE = textOf("sdk/rust/template/src/lib.rs");
const IGNORES_ERRORS = textOf("test/guests/examples/rust/denials_lib.rs");
const TMP = "requires: {filesystem: {privateTmp: true}}\n";

describe.skipIf(missingTool("rustc"))("sdk/rust/denials", () => {
  let dir: string;
  const at = (file: string) => join(dir, "greeter", file);

  beforeAll(async () => {
    dir = tempDir("rust denials ");
    await exec(process.execPath, [
      PROGRAM,
      "module",
      "init",
      at(""),
      "--lang=rust",
    ]);
  });

  async function build(source: string, manifest = "") {
    await writeFile(at("src/lib.rs"), source);
    await writeFile(at("wasmfn.yaml"), `${manifest}\nabi: 1\nname: greeter\n`);
    const env = {
      ...process.env,
      CARGO_TARGET_DIR: "target",
      CARGO_PROFILE_RELEASE_LTO: "off",
      CARGO_PROFILE_RELEASE_OPT_LEVEL: "0",
      CARGO_PROFILE_RELEASE_INCREMENTAL: "true",
    };
    const { code = 0, stderr } = await exec("./build", {
      cwd: at(""),
      env,
    }).catch((error) => error);
    return { code, stderr };
  }

  it("fails the build for each feature that a module lacks", async () => {
    const { code, stderr } = await build(
      IGNORES_ERRORS,
      "fallbacks: [] # threads\ndescription: sockets",
    );

    expect(code).toBe(1);
    expect(existsSync(at("out/greeter.wasm"))).toBe(false);
    for (const feature of ["sockets", "processes", "threads", "files"])
      expect(stderr).toMatch(
        new RegExp(`src/lib.rs:\\d+: .* add ${feature} to fallbacks`, "u"),
      );
  });

  it.each([
    "\uFEFFfallbacks:\r\n- sockets\r\n\r\n# Optional.\r\n- 'threads'\r\n- processes",
    '"fallbacks": [\n  sockets, processes,\n  threads,\n ]',
  ])("reads the fallbacks %j, and notes the use of files", async (manifest) => {
    const { code, stderr } = await build(IGNORES_ERRORS, `${manifest}\n${TMP}`);

    expect(code, stderr).toBe(0);
    expect(stderr).toMatch(/note: src\/lib.rs:\d+ uses files/u);
  });

  it("ignores comments, strings and tests", async () => {
    const { code, stderr } = await build(`${TEMPLATE}
pub const NAME: &str = "TcpStream"; // Not a UdpSocket.
#[cfg(test)]
mod more_tests {
    use std::fs::read;
}`);

    expect(code, stderr).toBe(0);
  });

  it("removes this machine's paths from panic messages", async () => {
    await build(TEMPLATE);

    const module = await readFile(at("out/greeter.wasm"), "latin1");
    const prefixes = module.match(
      /\/cargo\/registry\/|\/registry\/src\/|rustlib\/src|rust denials/gu,
    );
    expect([...new Set(prefixes)]).toEqual(["/cargo/registry/"]);
  });

  it.each([
    { config: '[build]\nrustflags = "--cfg mine"', env: {} },
    {
      config: '[target.wasm32-wasip1]\nrustflags = ["--cfg", "mine"]',
      env: {},
    },
    { config: "", env: { RUSTFLAGS: "--cfg mine" } },
  ])("keeps the user's rustflags in %j", async ({ config, env }) => {
    const { run } = project(
      {
        ".cargo/config.toml": config,
        "Cargo.toml": '[package]\nname = "a"\nedition = "2021"',
        "src/lib.rs": "",
      },
      { RUSTFLAGS: undefined, ...env },
    );

    expect(
      await run(`bash "${at("src/wasmfn/rustflags.sh")}" /target`),
    ).toContain("\x1f--cfg\x1fmine\n");
  });

  it("refuses to embed a .env file", async () => {
    await writeFile(at(".env"), "TOKEN=hunter2");

    const { code, stderr } = await build(
      `${TEMPLATE}pub const SETTINGS: &str = include_str!("../.env");`,
    );

    expect(code).toBe(1);
    expect(stderr).toMatch(/would contain the local file .*\.env/u);
  });

  describe("a function that ignores errors", () => {
    beforeAll(async () => {
      await writeFile(
        at("policy.cedar"),
        'permit (principal, action == Action::"usePrivateTmp", resource);',
      );
      const { code, stderr } = await build(
        IGNORES_ERRORS,
        `${TMP}fallbacks: [sockets, processes, threads]`,
      );
      expect(code, stderr).toBe(0);
    });

    const run = (...args: string[]) =>
      moduleRun(
        [
          at("out/greeter.wasm"),
          "--sandbox-policy-file",
          at("policy.cedar"),
          ...args,
        ],
        {
          XDG_CACHE_HOME: join(dir, "cache"),
        },
      );

    it.each([
      ["--config={case: memory}", /--module-memory-limit.* add memory to/u],
      ["--config={case: http}", /no egress is granted.* add http to/u],
      ["--config={case: large-file}", /64 MiB.* add files to/u],
      ["--config={case: many-files}", /1,024 files.* add files to/u],
      ["--env=TZ=Asia/Tokyo", /TZ is set.* add env to/u],
    ])("fails with %s", async (option, want) => {
      expect(await run(option)).toMatchObject({
        code: 1,
        stderr: expect.stringMatching(want),
      });
    });

    it("warns that a new fallback needs a rebuild", async () => {
      await writeFile(at("wasmfn.yaml"), "abi: 1\nfallbacks: [http]");

      const { stderr } = await run("--config={case: http}");

      expect(stderr).toMatch(
        /warning: .* differs from .*: build the module again/u,
      );
    });

    it("succeeds with a fallback, and in UTC", async () => {
      const { code, stderr } = await run(
        "--config={case: thread}",
        "--env=TZ=UTC",
      );

      expect(code, stderr).toBe(0);
    });
  });
});
