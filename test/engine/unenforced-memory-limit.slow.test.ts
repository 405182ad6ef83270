/** The compiler under a kernel that accepts `ulimit -d` but does not apply it to `mmap`, like gVisor. */
import { execFileSync, spawnSync } from "node:child_process";
import { join } from "node:path";

import { describe, expect, it } from "vitest";

import { compilerPath } from "../../src/engine/native.js";
import { MiB, writeModule } from "../support/engine.js";
import { guest } from "../support/guests.js";
import { compileBomb } from "../support/hostile-modules.js";
import { tempDir } from "../support/harness/workspace.js";

/** Runs its arguments with a seccomp filter under which setting RLIMIT_DATA succeeds without effect. */
const LAUNCHER = `
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <stddef.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/syscall.h>
#include <unistd.h>

int main(int argc, char **argv) {
  struct sock_filter filter[] = {
    BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr)),
    BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_prlimit64, 0, 3),
    BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, args[1])),
    BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, RLIMIT_DATA, 0, 1),
    BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ERRNO),
    BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW),
  };
  struct sock_fprog program = { sizeof filter / sizeof *filter, filter };
  if (prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0)) return 99;
  if (prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &program)) return 99;
  return execv(argv[1], argv + 1);
}`;

async function compile(wasm: Uint8Array) {
  const dir = tempDir();
  const launcher = join(dir, "launcher");
  execFileSync("cc", ["-x", "c", "-", "-o", launcher], { input: LAUNCHER });
  const { digest, filePath, sizeBytes } = await writeModule(dir, "m", wasm);
  const artifactPath = join(dir, "artifact");
  const job = {
    task: { compile: { kind: "core", artifactPath, quick: false } },
    modulePath: filePath,
    digest,
    sizeBytes,
    stackLimitBytes: 512 * 1024,
    cpuLimitSeconds: 60,
    addressSpaceBytes: 65_536 * MiB,
    memoryBytes: 64 * MiB,
    threads: 4,
  };
  return spawnSync(launcher, [compilerPath, JSON.stringify(job)], {
    encoding: "utf8",
  });
}

describe.skipIf(process.platform !== "linux")(
  "the compiler's memory limit without RLIMIT_DATA",
  () => {
    it("stops a compile that exceeds it", async () => {
      const { stderr } = await compile(compileBomb(6_000, 6_000));

      expect(stderr).toContain("memory allocation of");
    });

    it("lets a compile that fits finish", async () => {
      const { stdout } = await compile(await guest("v1/hello"));

      expect(JSON.parse(stdout)).toMatchObject({ ok: true });
    });
  },
);
