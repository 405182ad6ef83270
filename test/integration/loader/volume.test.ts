import { execFile } from "node:child_process";
import { chmod, chown, mkdir, readdir, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { promisify } from "node:util";

import { beforeEach, describe, expect, it } from "vitest";

import { guest } from "../../support/guests.js";
import { interpreterModule } from "../../support/interpreter-module.js";
import { missingTool } from "../../support/tools.js";
import { usePrograms, type Program } from "./program.js";

const run = promisify(execFile);
/** User and `fsGroup` of the pod. */
const ID = 31_337;
const STEP = { module: { type: "Path", path: "hello.wasm" } };

const UNTRUSTED =
  "--trust-cache-dir does not apply, each start compiles again: set --artifact-key-file, or give --cache-dir a directory below this one";
const COPIED =
  "compiled modules are copied to memory, each as a whole: give --cache-dir a place that is not mounted noexec";
const USELESS = "a compiled module in the cache is of no use and is made anew";
const ELSEWHERE =
  "cannot write to the cache directory, artifacts go to a temporary one";

/** As that user. It may read all files, since those of the clone and of Node may be root's alone. */
const AS_POD = [
  ...["setpriv", `--reuid=${ID}`, `--regid=${ID}`, `--groups=${ID}`],
  ...["--inh-caps=+dac_read_search", "--ambient-caps=+dac_read_search"],
];

/** `mount` in a mount namespace of the program's own. */
function mounted(...mount: readonly string[]): readonly string[] {
  const script = `mount ${mount.join(" ")} && exec "$@"`;
  return [
    ...["unshare", "--mount", "--propagation", "private"],
    ...["sh", "-c", script, "sh"],
  ];
}

/** The cache directory on volumes as pods get them. */
describe.skipIf(process.platform !== "linux" || missingTool("unshare"))(
  "integration/loader/volume",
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

    /** What the kubelet does to a volume with an `fsGroup` before each start of a pod. */
    async function applyFsGroup(): Promise<void> {
      await run("chgrp", ["-R", String(ID), volume]);
      const find = ["find", volume, "-type"];
      for (const [type, mode] of [
        ["f", "ug+rw"],
        ["d", "ug+rwx,g+s"],
      ] as const)
        await run("env", [...find, type, "-exec", "chmod", mode, "{}", "+"]);
    }

    /** One process's life. */
    async function life(
      more: readonly string[],
      through: readonly string[],
    ): Promise<Program> {
      const program = await programs.start([...flags, ...more], through);
      expect((await program.call(STEP)).messages).toEqual(["hello world"]);
      await program.stop();
      return program;
    }

    /** How often each of two pods compiled. */
    async function compilesOfPods(...more: string[]): Promise<number[]> {
      const compiles: number[] = [];
      for (let start = 1; start <= 2; start += 1) {
        await applyFsGroup();
        const program = await life(more, AS_POD);
        compiles.push(program.lines("compiled").length);
      }
      return compiles;
    }

    it("compiles once for all pods with a key", async () => {
      const keyFile = join(programs.dir(), "key");

      expect(await compilesOfPods("--artifact-key-file", keyFile)).toEqual([
        1, 0,
      ]);
    });

    it.each([
      { name: "the volume's root", below: "." },
      { name: "a directory below it", below: "function-wasm" },
    ])(
      "compiles once for all pods that trust $name with --trust-cache-dir",
      async ({ below }) => {
        const cacheDir = join(volume, below);

        expect(
          await compilesOfPods("--trust-cache-dir", "--cache-dir", cacheDir),
        ).toEqual([1, 0]);
      },
    );

    it("does not trust a volume that everybody can write to, says so, and runs", async () => {
      await chmod(volume, 0o777);
      await chown(volume, 0, ID);

      for (let start = 1; start <= 2; start += 1) {
        const program = await life(["--trust-cache-dir"], AS_POD);

        expect(program.lines("compiled")).toHaveLength(1);
        expect(program.lines(UNTRUSTED)).toMatchObject([
          { directory: volume, reason: "every user can write to it" },
        ]);
      }
    });

    it("says why it makes a compiled module anew", async () => {
      await life([], []);

      const program = await life([], []);

      const [line] = program.lines(USELESS);
      expect(line?.["reason"]).toContain("--artifact-key-file");
    });

    it("runs modules where the cache is mounted noexec, and compiles them once", async () => {
      const noexec = mounted(
        ...["-t tmpfs -o noexec,nosuid,nodev tmpfs", volume],
      );
      // Each run loads what is on the disk.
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

    it("compiles once where the incremental cache does not fit", async () => {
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

    it("compiles once where the cache is full", async () => {
      const full = mounted("-t tmpfs -o size=16k tmpfs", volume);

      const program = await life([], full);

      expect(program.lines("compiled")).toHaveLength(1);
      const [line] = program.lines(ELSEWHERE);
      expect(line?.["reason"]).toContain("No space left on device");
      await expect(readdir(String(line?.["fallback"]))).rejects.toThrow(
        "ENOENT",
      );
    });
  },
);
