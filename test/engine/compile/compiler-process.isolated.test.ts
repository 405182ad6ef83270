import type * as ChildProcesses from "node:child_process";
import { ChildProcess } from "node:child_process";
import { getEventListeners } from "node:events";
import {
  chmodSync,
  copyFileSync,
  existsSync,
  readFileSync,
  statSync,
} from "node:fs";
import { getPriority } from "node:os";
import { dirname, join } from "node:path";

import { afterEach, beforeEach, describe, expect, it, vi } from "vitest";

import { cpuWithChildrenUs } from "../../../bench/process-usage.js";
import {
  runCompiler,
  type CompilerJob,
  type CompilerOutcome,
  type IncrementalTask,
} from "../../../src/engine/compile/compiler-process.js";
import type * as Native from "../../../src/engine/native.js";
import { MiB, writeModule } from "../../support/engine.js";
import { assembleText, guest } from "../../support/guests.js";
import { compileBomb } from "../../support/hostile-modules.js";
import { interpreterModule } from "../../support/interpreter-module.js";
import {
  hasStarted,
  isAlive,
  pidOf,
  scriptThatWaits,
  until,
  writeFakeCompiler,
} from "./fake-compiler.js";
import { tempDir } from "../../support/harness/workspace.js";

const native = await vi.importActual<typeof Native>(
  "../../../src/engine/native.js",
);

/** Overrides for the compiler program. With `null`, the real compiler runs, so it must be built. */
const started = vi.hoisted(() => ({
  program: null as string | null,
  spawn: null as (() => ChildProcess) | null,
}));
vi.mock("../../../src/engine/native.js", async (original) => {
  const native = await original<typeof Native>();
  return {
    ...native,
    get compilerPath() {
      return started.program ?? native.compilerPath;
    },
  };
});
vi.mock("node:child_process", async (original) => {
  const real = await original<typeof ChildProcesses>();
  return {
    ...real,
    spawn: (...call: Parameters<typeof real.spawn>) =>
      started.spawn?.() ?? real.spawn(...call),
  };
});
let dir: string;
let closing: AbortController;
beforeEach(() => {
  dir = tempDir();
  closing = new AbortController();
});
afterEach(() => {
  closing.abort();
  started.program = null;
  started.spawn = null;
  vi.useRealTimers();
  vi.unstubAllEnvs();
});

const artifact = () => join(dir, "artifact");

function checkTask(memoryLimitBytes = 64 * MiB): CompilerJob["task"] {
  return { check: { memoryLimitBytes } };
}

function compileTask(
  kind: Native.ModuleKind = "core",
  artifactPath = artifact(),
  sparePath: string | null = null,
): CompilerJob["task"] {
  return {
    compile: { kind, artifactPath, sparePath, quick: false, snapshot: null },
  };
}

/** A job with a dummy module, for use with a fake compiler. */
function jobOf(overrides: Partial<CompilerJob> = {}): CompilerJob {
  return {
    task: compileTask(),
    modulePath: join(dir, "m.wasm"),
    digest: "sha256:m",
    sizeBytes: 1,
    stackLimitBytes: 512 * 1024,
    cpuLimitSeconds: 23,
    addressSpaceBytes: 256 * MiB,
    threads: 2,
    ...overrides,
  };
}

/** A job with a real module and sufficient limits. */
async function jobOn(
  module: string | Uint8Array,
  overrides: Partial<CompilerJob> = {},
): Promise<CompilerJob> {
  const bytes =
    typeof module === "string" ? await assembleText(module) : module;
  const file = await writeModule(dir, "Path m.wasm", bytes);
  const { digest, filePath, sizeBytes } = file;
  return jobOf({ modulePath: filePath, digest, sizeBytes, ...overrides });
}

async function run(job: CompilerJob): Promise<CompilerOutcome> {
  return await runCompiler(job, closing.signal).outcome;
}

function useFakeCompiler(script: string): void {
  started.program = writeFakeCompiler(dir, script);
}

describe("engine/compile/compiler-process check", () => {
  it.each([
    { guest: "v1/hello", want: "core" },
    { guest: "v2/hello", want: "component" },
  ] as const)("detects the module kind of $guest", async (row) => {
    const job = await jobOn(await guest(row.guest), { task: checkTask() });

    expect(await run(job)).toEqual({ kind: "done", moduleKind: row.want });
  });

  it.each([
    {
      name: "a module without the required exports",
      module: "(module)",
      want: /^export wasmfn_run: expected a function .*, got no such export$/,
    },
    {
      name: "a module whose initial memory exceeds the run limit",
      module: '(module (memory (export "memory") 1025))',
      want: /^its initial memory takes 65600Ki, more than .* of 64Mi$/,
    },
    {
      name: "a file that is not WebAssembly",
      module: Buffer.from("<html>\x1b[31m"),
      want: /an HTML or XML page beginning "<html>\\u\{1b\}\[31m"$/,
    },
  ])("refuses $name", async ({ module, want }) => {
    const job = await jobOn(module, { task: checkTask() });

    expect(await run(job)).toEqual({
      kind: "refused",
      text: expect.stringMatching(want) as string,
    });
  });

  it("applies the job's memory limit", async () => {
    const task = checkTask(2 * 65536);

    expect(await run(await jobOn(await guest("v1/hello"), { task }))).toEqual({
      kind: "done",
      moduleKind: "core",
    });
    expect(
      await run(
        await jobOn(await guest("v1/hello"), { task: checkTask(65536) }),
      ),
    ).toMatchObject({ kind: "refused" });
  });

  it("writes no artifact", async () => {
    await run(await jobOn(await guest("v1/hello"), { task: checkTask() }));

    expect(existsSync(artifact())).toBe(false);
  });
});

describe("engine/compile/compiler-process compile", () => {
  it.each([
    { text: '(module (func (export "f")))', kind: "core" },
    { text: "(component)", kind: "component" },
  ] as const)(
    "writes the artifact of a $kind module with mode 0600",
    async (row) => {
      const job = await jobOn(row.text, { task: compileTask(row.kind) });

      expect(await run(job)).toEqual({ kind: "done", moduleKind: row.kind });

      expect(statSync(artifact()).size).toBeGreaterThan(0);
      expect(statSync(artifact()).mode & 0o777).toBe(0o600);
    },
  );

  it.each([
    {
      name: "a function body that fails validation",
      text: "(module (func (result i32) i64.const 1))",
      kind: "core" as const,
      want: /type mismatch: expected i32, found i64/,
    },
    {
      name: "a component submitted as a core module",
      text: "(component)",
      kind: "core" as const,
      want: /component/,
    },
    {
      name: "a core module submitted as a component",
      text: "(module)",
      kind: "component" as const,
      want: /module/,
    },
  ])("refuses $name", async ({ text, kind, want }) => {
    const job = await jobOn(text, { task: compileTask(kind) });

    expect(await run(job)).toEqual({
      kind: "refused",
      text: expect.stringMatching(want) as string,
    });
    expect(existsSync(artifact())).toBe(false);
  });

  it("escapes names from the module when it quotes them in errors", async () => {
    const name = String.raw`a\1b[31m\0d\0a\e2\80\ae`;
    const job = await jobOn(
      `(module (func) (export "${name}" (func 0)) (export "${name}" (func 0)))`,
    );

    const outcome = await run(job);

    const text = outcome.kind === "done" ? "" : outcome.text;
    expect(outcome.kind).toBe("refused");
    expect(text).toContain(String.raw`a\u{1b}[31m\u{d} \u{202e}`);
    expect(text).toMatch(/^[^\p{C}\p{Zl}\p{Zp}]*$/u);
  });
});

describe.each([
  { what: "check", task: () => checkTask() },
  { what: "compile", task: () => compileTask() },
])("engine/compile/compiler-process $what of a changed file", ({ task }) => {
  it.each([
    {
      name: "digest",
      change: { digest: `sha256:${"0".repeat(64)}` },
    },
    { name: "size", change: { sizeBytes: 7 } },
  ] satisfies { name: string; change: Partial<CompilerJob> }[])(
    "reports a changed file when its $name differs from the job's",
    async ({ change }) => {
      const job = await jobOn("(module)", { task: task(), ...change });

      expect(await run(job)).toEqual({
        kind: "changed",
        text: "the file changed while it was loaded",
        detail: expect.stringMatching(
          /^the file changed .*: expected .*, got /,
        ) as string,
      });
      expect(existsSync(artifact())).toBe(false);
    },
  );

  it("fails with an I/O error when the file is missing", async () => {
    const modulePath = "/nowhere/m.wasm";
    const job = await jobOn("(module)", { task: task(), modulePath });

    expect(await run(job)).toEqual({
      kind: "io",
      text: expect.stringMatching(/^cannot open the module file: /) as string,
    });
  });
});

describe("engine/compile/compiler-process artifact", () => {
  it.each([
    { name: "its directory is missing", path: "missing/artifact" },
    { name: "the path already exists", path: "m.wasm" },
  ])("reports an unwritable artifact when $name", async ({ path }) => {
    const job = await jobOn("(module)", {
      task: compileTask("core", join(dir, path)),
    });

    expect(await run(job)).toEqual({
      kind: "unwritable",
      text: expect.stringMatching(/^cannot write the artifact: /) as string,
    });
  });

  it("falls back to the spare path, in a directory with mode 0700", async () => {
    const sparePath = join(dir, "spare", "artifact");
    const whole = await jobOn("(module)");
    const spared = await jobOn("(module)", {
      task: compileTask("core", join(dir, "missing/artifact"), sparePath),
    });

    await run(whole);
    expect(await run(spared)).toEqual({
      kind: "done",
      moduleKind: "core",
      spared:
        "cannot write the artifact: No such file or directory (os error 2)",
    });

    expect(readFileSync(sparePath)).toEqual(readFileSync(artifact()));
    expect(statSync(dirname(sparePath)).mode & 0o777).toBe(0o700);
  });

  it("refuses a spare directory that already exists", async () => {
    const job = await jobOn("(module)", {
      task: compileTask("core", join(dir, "missing/artifact"), join(dir, "a")),
    });

    expect(await run(job)).toEqual({
      kind: "unwritable",
      text:
        "cannot write the artifact: No such file or directory (os error 2); " +
        "nor in the temporary directory: File exists (os error 17)",
    });
  });
});

describe("engine/compile/compiler-process limits", () => {
  async function expectKilled(limits, text: string, detail: RegExp) {
    const job = await jobOn(compileBomb(6_000, 6_000), limits);

    expect(await run(job)).toEqual({
      kind: "exhausted",
      text,
      detail: expect.stringMatching(detail) as string,
    });
    expect(existsSync(artifact())).toBe(false);
  }

  it("kills a real compile at its CPU time limit", async () => {
    await expectKilled(
      { cpuLimitSeconds: 1, addressSpaceBytes: 4096 * MiB },
      "it reached the CPU time limit of 1 s for a module of its size",
      /^SIGXCPU$/,
    );
  });

  it.runIf(process.platform === "linux")(
    "kills a real compile at its address space limit",
    async () => {
      await expectKilled(
        { cpuLimitSeconds: 20, addressSpaceBytes: 200 * MiB },
        "it reached the memory limit of 200 MiB for a module of its size",
        /^SIGABRT: memory allocation of \d+ bytes failed$/,
      );
    },
  );

  const crashed = "it crashed the compiler";
  it.each([
    { name: "an exit without output", script: "exit 1", want: "" },
    {
      name: "output that is not a JSON object",
      script: "echo null; exit 1",
      want: "",
    },
    {
      name: "an error without a message",
      script: `echo '{"ok":false,"code":"invalid"}'; exit 2`,
      want: "",
    },
    {
      name: "output with an unknown kind",
      script: `echo '{"ok":true,"kind":"other"}'`,
      want: "",
    },
    {
      name: "endless output",
      script: "head -c 1000000 /dev/zero | tr '\\0' '{'; exit 2",
      want: "",
    },
    { name: "SIGSEGV", script: "kill -SEGV $$", want: "SIGSEGV" },
    { name: "SIGBUS", script: "kill -BUS $$", want: "SIGBUS" },
    { name: "SIGILL", script: "kill -ILL $$", want: "SIGILL" },
    {
      name: "a stack overflow",
      script:
        "printf \"\\nthread 'main' (42) has overflowed its stack\\nfatal\" >&2; kill -ABRT $$",
      want: "SIGABRT: thread 'main' has overflowed its stack",
    },
    {
      name: "a panic",
      script:
        "echo \"thread 'main' (42) panicked at /src/crates/parser/types.rs:247:9:\" >&2; exit 101",
      want: "thread 'main' panicked at types.rs:247:9:",
    },
    {
      name: "a panic that quotes the module",
      script:
        "printf 'panicked at \\033[31m\\r\"x\"\\nnote: more' >&2; exit 101",
      want: String.raw`panicked at \u001b[31m\u000d\"x\"`,
    },
  ])("reports $name as a compiler crash", async ({ script, want }) => {
    useFakeCompiler(script);

    expect(await run(jobOf())).toEqual({
      kind: "exhausted",
      text: crashed,
      detail: want,
    });
  });

  it("truncates a long error message", async () => {
    useFakeCompiler(
      `printf '{"code":"invalid","message":"%010000d"}' 0; exit 2`,
    );

    const outcome = await run(jobOf());

    expect(outcome.kind).toBe("refused");
    expect(outcome.kind === "done" ? "" : outcome.text.length).toBeLessThan(
      1_100,
    );
  });

  it("reports an external SIGKILL as unavailable, not as the module's failure", async () => {
    useFakeCompiler("kill -KILL $$");

    expect(await run(jobOf())).toEqual({
      kind: "unavailable",
      text: "the system killed the compiler, which happens when the pod or its node has no memory left",
      wasKilled: true,
    });
  });

  it.each([
    [`echo '{"snapshot":true}'`, 30_000, { isUncertain: false }],
    [`echo '{"snapshot":true}'`, 0, { isUncertain: true }],
    [`echo '{"reason":"any"}'`, 30_000, { cause: "module" }],
    [`echo '{"reason":"any"}'`, 0, { cause: "uncertain" }],
    ["kill -KILL $$", 30_000, { cause: "uncertain" }],
  ])(
    "classifies a snapshot that ends with %s under a limit of %i ms",
    async (script, timeoutMs, want) => {
      useFakeCompiler(`echo '{"kind":"core"}'; ${script}`);
      const bounds = {
        timeoutMs,
        memoryLimitBytes: MiB,
        maxResponseBytes: MiB,
      };
      const paths = { snapshotPath: artifact(), sparePath: artifact() };
      const job = jobOf({
        task: { snapshot: { kind: "core", bounds, env: [], ...paths } },
      });

      expect(await runCompiler(job, closing.signal).snapshot).toMatchObject(
        want,
      );
    },
  );

  it("does not kill a slow child that is still using CPU time", async () => {
    useFakeCompiler(
      scriptThatWaits().replace("exec sleep 600", "while :; do :; done"),
    );
    vi.useFakeTimers({ toFake: ["setInterval", "clearInterval"] });
    const running = run(jobOf());
    await vi.waitUntil(() => hasStarted(artifact()));

    for (let poll = 0; poll < 30; poll += 1) {
      await untilCpuTimeGrows(pidOf(artifact()));
      vi.advanceTimersByTime(10_000);
    }

    expect(isAlive(pidOf(artifact()))).toBe(true);
    closing.abort();
    await running;
  });

  it.runIf(process.platform === "linux")(
    "kills a child that used no CPU time for two minutes and reports it as unavailable",
    async () => {
      useFakeCompiler(scriptThatWaits());
      vi.useFakeTimers({ toFake: ["setInterval", "clearInterval"] });
      const running = run(jobOf());
      await vi.waitUntil(() => hasStarted(artifact()));
      // The first poll may still see CPU time from the child's startup.
      vi.advanceTimersByTime(10_000);

      vi.advanceTimersByTime(110_000);
      expect(isAlive(pidOf(artifact()))).toBe(true);
      vi.advanceTimersByTime(10_000);

      expect(await running).toEqual({
        kind: "unavailable",
        text: "the compiler made no progress for two minutes",
      });
      expect(isAlive(pidOf(artifact()))).toBe(false);
      expect(vi.getTimerCount()).toBe(0);
    },
  );
});

describe("engine/compile/compiler-process start", () => {
  it("passes none of the server's environment variables to the child", async () => {
    vi.stubEnv("REGISTRY_PASSWORD", "hunter2");
    useFakeCompiler('env > "${0%/*}/environment"');

    await run(jobOf());

    const environment = readFileSync(join(dir, "environment"), "utf8");
    // The shell adds the first four, and Node.js adds the last during `npm run coverage`.
    const added = /^(?:_|OLDPWD|PWD|SHLVL|NODE_V8_COVERAGE)=.*\n/gmu;
    expect(environment.replaceAll(added, "")).toBe("MALLOC_ARENA_MAX=2\n");
  });

  /** Runs the real compiler under hard resource limits that it cannot raise. */
  function startWithin(...limits: string[]): void {
    // Root can raise any limit, so run as `nobody`, who needs read access to the files.
    const compiler = join(dir, "compiler");
    copyFileSync(native.compilerPath, compiler);
    chmodSync(dir, 0o777);
    const asNobody =
      process.getuid?.() === 0
        ? "setpriv --reuid 65534 --regid 65534 --clear-groups"
        : "";
    useFakeCompiler(
      `exec prlimit ${limits.join(" ")} ${asNobody} ${compiler} "$1"`,
    );
  }

  it.runIf(process.platform === "linux")(
    "lowers the child's CPU priority and makes it the OOM killer's first choice",
    async () => {
      useFakeCompiler(
        `echo $$ > "\${0%/*}/a.started"; exec ${native.compilerPath} "$1"`,
      );
      const running = run(await jobOn(compileBomb(6_000, 6_000)));
      await until(() => hasStarted(join(dir, "a")));
      const procFile = (file: string) =>
        readFileSync(`/proc/${pidOf(join(dir, "a"))}/${file}`, "utf8");

      await until(() => procFile("oom_score_adj") === "1000\n");
      const niceness = Math.min(getPriority() + 2, 19);
      await until(() => getPriority(pidOf(join(dir, "a"))) === niceness);

      closing.abort();
      await running;
    },
  );

  it.runIf(process.platform === "linux")(
    "compiles on the main thread when no other thread can be created",
    async () => {
      const job = await jobOn("(module (func) (func))", { threads: 4 });
      chmodSync(job.modulePath, 0o644);
      startWithin("--nproc=1");

      expect(await run(job)).toEqual({ kind: "done", moduleKind: "core" });
    },
  );

  it.runIf(process.platform === "linux").each([
    {
      limit: `--as=${128 * MiB}`,
      want: "address space (ulimit -v) to 256 MiB",
    },
    { limit: "--cpu=5", want: "CPU time (ulimit -t) to 23 s" },
  ])(
    "refuses to run when it cannot set a resource limit, and names the limit: $limit",
    async (row) => {
      startWithin(row.limit);

      expect(await run(jobOf())).toEqual({
        kind: "io",
        text: `cannot limit the compiler: ${row.want}: Operation not permitted (os error 1)`,
      });
    },
  );

  it("passes the job as the only argument, with empty stdin", async () => {
    useFakeCompiler(
      'printf %s "$1" > "${0%/*}/job"; echo $# > "${0%/*}/count"; cat > "${0%/*}/input"',
    );
    const job = jobOf({ task: checkTask(12345) });

    await run(job);

    const read = (name: string) => readFileSync(join(dir, name), "utf8");
    expect(JSON.parse(read("job"))).toEqual(job);
    expect(read("count")).toBe("1\n");
    expect(read("input")).toBe("");
  });

  it.each([
    {
      name: "the program is missing",
      arrange: () => {
        started.program = join(dir, "missing");
      },
      want: "ENOENT",
    },
    {
      name: "the program is not executable",
      arrange: () => {
        useFakeCompiler("exit 0");
        chmodSync(started.program ?? "", 0o600);
      },
      want: "EACCES",
    },
    {
      name: "file descriptors are exhausted",
      arrange: () => {
        started.spawn = () => {
          const child = new ChildProcess();
          process.nextTick(() =>
            child.emit(
              "error",
              Object.assign(new Error("spawn EMFILE"), { code: "EMFILE" }),
            ),
          );
          return child;
        };
      },
      want: "EMFILE",
    },
    {
      name: "memory is exhausted",
      arrange: () => {
        started.spawn = () => {
          throw Object.assign(new Error("spawn ENOMEM"), { code: "ENOMEM" });
        };
      },
      want: "ENOMEM",
    },
  ])(
    "reports the compiler as unavailable when $name",
    async ({ arrange, want }) => {
      arrange();

      expect(await run(jobOf())).toEqual({
        kind: "unavailable",
        text: `cannot start the compiler (${want})`,
        detail: expect.stringMatching(/^spawn /) as string,
      });
    },
  );
});

describe("engine/compile/compiler-process closing", () => {
  it("kills the child when the runtime shuts down", async () => {
    useFakeCompiler(scriptThatWaits());
    const running = run(jobOf());
    await until(() => hasStarted(artifact()));

    closing.abort();

    expect(await running).toEqual({
      kind: "unavailable",
      text: "the runtime is shutting down",
    });
    expect(isAlive(pidOf(artifact()))).toBe(false);
  });

  it("removes its abort listener when the child exits", async () => {
    useFakeCompiler("exit 0");
    const running = run(jobOf());
    expect(getEventListeners(closing.signal, "abort")).toHaveLength(1);

    await running;

    expect(getEventListeners(closing.signal, "abort")).toHaveLength(0);
  });
});

describe("engine/compile/compiler-process with the incremental cache", () => {
  async function compile(
    name: string,
    inputs: IncrementalTask["inputs"],
    maxBytes = MiB,
  ) {
    const path = join(dir, `${name}.incremental`);
    const task = {
      kind: "component",
      artifactPath: join(dir, name),
      sparePath: null,
      quick: false,
      cpu: null,
      snapshot: null,
      incremental: { inputs, outputPath: path, maxBytes },
    } as const;
    const module = await interpreterModule(name);
    const outcome = await run(await jobOn(module, { task: { compile: task } }));
    const report = outcome.kind === "done" ? outcome.incremental : undefined;
    return {
      hits: report?.hits,
      file: { path, indexHash: report?.indexHash ?? "" },
    };
  }

  it("keeps only the entries that fit the size limit", async () => {
    const { file } = await compile("one", [], 8_000);

    expect(statSync(file.path).size).toBeLessThanOrEqual(8_000);
    expect((await compile("two", [file])).hits).toBeGreaterThan(0);
  });

  it("ignores a file that was replaced after the parent authenticated it", async () => {
    const { file } = await compile("one", [], 8_000);
    const other = await compile("two", []);
    copyFileSync(other.file.path, file.path);

    expect((await compile("six", [file])).hits).toBe(0);
  });
});

async function untilCpuTimeGrows(pid: number): Promise<void> {
  // Only Linux has the counters that the parent checks.
  if (process.platform !== "linux") return;
  const before = cpuWithChildrenUs(pid);
  await vi.waitUntil(() => cpuWithChildrenUs(pid) > before, { interval: 5 });
}
