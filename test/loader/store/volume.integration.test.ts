import { execFile } from "node:child_process";
import { chmod, chown, mkdir, readdir, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { promisify } from "node:util";

import { beforeEach, describe, expect, it } from "vitest";

import { guest } from "../../support/guests.js";
import { interpreterModule } from "../../support/interpreter-module.js";
import { missingTool } from "../../support/tools.js";
import { usePrograms, type Program } from "../../support/harness/programs.js";

const run = promisify(execFile);
/** The pod's user ID and `fsGroup`. */
const ID = 31_337;
const STEP = { module: { type: "Path", path: "hello.wasm" } };

const UNTRUSTED =
  "--trust-cache-dir is ignored, so every restart recompiles: set --artifact-key-file, or point --cache-dir at a subdirectory";
const COPIED =
  "compiled modules are copied to memory instead of mapped: put --cache-dir on a volume that is not mounted noexec";
const RECOMPILED = "cached artifact is unusable; recompiling";
const FALLBACK_USED =
  "cannot write to the cache directory, artifacts go to a temporary one";

/**
 * A wrapper command that runs the server as the pod's user. The server keeps read access to all
 * files, because the checkout and Node may be readable only by root.
 */
const AS_POD = [
  "setpriv",
  `--reuid=${ID}`,
  `--regid=${ID}`,
  `--groups=${ID}`,
  "--inh-caps=+dac_read_search",
  "--ambient-caps=+dac_read_search",
];

/** A wrapper command that runs `mount` in a private mount namespace before starting the server. */
function mounted(...mount: readonly string[]): readonly string[] {
  const script = `mount ${mount.join(" ")} && exec "$@"`;
  return [
    "unshare",
    "--mount",
    "--propagation",
    "private",
    "sh",
    "-c",
    script,
    "sh",
  ];
}

/** The cache directory on volumes configured as in Kubernetes pods. */
describe.skipIf(process.platform !== "linux" || missingTool("unshare"))(
  "loader/store/volume",
  () => {
    const programs = usePrograms("test");
    let volume: string;
    let flags: readonly string[];

    beforeEach(async () => {
      const dir = programs.dir();
      await chmod(dir, 0o755);
      volume = join(dir, "volume");
      await mkdir(volume);
      await mkdir(join(dir, "modules"));
      await writeFile(
        join(dir, "modules", "hello.wasm"),
        await guest("v1/hello"),
      );
      await writeFile(join(dir, "key"), "hunter2".padEnd(32));
      flags = ["--module-dir", join(dir, "modules"), "--cache-dir", volume];
    });

    /**
     * Applies the ownership and mode changes that the kubelet makes for `fsGroup` before each pod
     * start.
     */
    async function applyFsGroup(): Promise<void> {
      await run("chgrp", ["-R", String(ID), volume]);
      const find = ["find", volume, "-type"];
      for (const [type, mode] of [
        ["f", "ug+rw"],
        ["d", "ug+rwx,g+s"],
      ] as const)
        await run("env", [...find, type, "-exec", "chmod", mode, "{}", "+"]);
    }

    /** Starts a server, runs the module once and stops the server. */
    async function runOnce(
      more: readonly string[],
      wrapper: readonly string[],
    ): Promise<Program> {
      const program = await programs.start([...flags, ...more], wrapper);
      expect((await program.call(STEP)).messages).toEqual(["hello world"]);
      await program.stop();
      return program;
    }

    /** Returns the number of compiles in each of two consecutive pods. */
    async function compilesOfPods(...more: string[]): Promise<number[]> {
      const compiles: number[] = [];
      for (let start = 1; start <= 2; start += 1) {
        await applyFsGroup();
        const program = await runOnce(more, AS_POD);
        compiles.push(program.lines("compiled").length);
      }
      return compiles;
    }

    it("compiles once across pod restarts with an artifact key", async () => {
      const keyFile = join(programs.dir(), "key");

      expect(await compilesOfPods("--artifact-key-file", keyFile)).toEqual([
        1, 0,
      ]);
    });

    it.each([
      { name: "the root of the volume", below: "." },
      { name: "a subdirectory of the volume", below: "function-wasm" },
    ])(
      "compiles once across pod restarts with --trust-cache-dir on $name",
      async ({ below }) => {
        const cacheDir = join(volume, below);

        expect(
          await compilesOfPods("--trust-cache-dir", "--cache-dir", cacheDir),
        ).toEqual([1, 0]);
      },
    );

    it("warns about a world-writable volume, and compiles again instead of trusting it", async () => {
      await chmod(volume, 0o777);
      await chown(volume, 0, ID);

      for (let start = 1; start <= 2; start += 1) {
        const program = await runOnce(["--trust-cache-dir"], AS_POD);

        expect(program.lines("compiled")).toHaveLength(1);
        expect(program.lines(UNTRUSTED)).toMatchObject([
          {
            directory: volume,
            reason: expect.stringContaining("every user can write") as string,
          },
        ]);
      }
    });

    it("logs why it recompiles a cached module", async () => {
      await runOnce([], []);

      const program = await runOnce([], []);

      const [line] = program.lines(RECOMPILED);
      expect(line?.["reason"]).toContain("--artifact-key-file");
    });

    it("runs modules from a noexec cache volume, and compiles them once", async () => {
      const noexec = mounted("-t tmpfs -o noexec,nosuid,nodev tmpfs", volume);
      // Without the memory cache, each run loads the module from disk.
      const program = await programs.start(
        [...flags, "--no-enable-memory-cache"],
        noexec,
      );

      for (let call = 1; call <= 3; call += 1)
        expect((await program.call(STEP)).messages).toEqual(["hello world"]);
      await program.stop();

      expect(program.lines("compiled")).toHaveLength(1);
      expect(program.lines(COPIED)).toMatchObject([
        { reason: "it is on a file system that is mounted noexec" },
      ]);
    });

    it("compiles once when the incremental cache does not fit on the volume", async () => {
      const full = mounted("-t tmpfs -o size=16k tmpfs", volume);
      const file = join(programs.dir(), "modules", "large.wasm");
      await writeFile(file, await interpreterModule("one"));
      const program = await programs.start(flags, full);

      const { messages } = await program.call({
        module: { type: "Path", path: "large.wasm" },
      });
      await program.stop();

      expect(messages).toEqual(["one a"]);
      expect(program.lines("compiled")).toMatchObject([{ incrementalHits: 0 }]);
    });

    it("compiles once into a temporary directory when the volume is full", async () => {
      const full = mounted("-t tmpfs -o size=16k tmpfs", volume);

      const program = await runOnce([], full);

      expect(program.lines("compiled")).toHaveLength(1);
      const [line] = program.lines(FALLBACK_USED);
      expect(line?.["reason"]).toContain("No space left on device");
      await expect(readdir(String(line?.["fallback"]))).rejects.toThrow(
        "ENOENT",
      );
    });
  },
);
