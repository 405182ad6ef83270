import { spawn, type ChildProcess } from "node:child_process";
import { once } from "node:events";
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import { fileURLToPath } from "node:url";

import { afterAll, afterEach, beforeAll, beforeEach, expect } from "vitest";

import { readLogLine } from "../log-lines.js";
import { connect, type Caller } from "./client.js";

/** A line of the server's log. Only string and number fields are declared. */
export interface LogLine {
  readonly msg: string;
  readonly [field: string]: string | number;
}

/** The built server in a child process, with a gRPC client for it. */
export interface Program extends Caller {
  readonly pid: number;
  /** The base URL, `http://host:port`, of /livez and /readyz. */
  readonly healthUrl: string;
  /** The log lines with this message so far. Complete only after the process has exited. */
  lines(msg: string): readonly LogLine[];
  /** Waits for a log line with this message. */
  logged(msg: string): Promise<LogLine>;
  /** Sends SIGTERM, and resolves once the process has exited and all its output is read. */
  stop(): Promise<void>;
  /** Sends SIGKILL, and resolves once the process has exited. */
  kill(): Promise<void>;
}

/** The helpers returned by {@link usePrograms}. */
export interface Programs {
  /** A temporary directory. Its `cache` subdirectory is the default --cache-dir. */
  dir(): string;
  /**
   * Starts `serve` and waits until it listens. A --cache-dir in `flags` overrides the default.
   * @param wrapper a command, such as `env`, that execs its remaining arguments
   */
  start(
    flags?: readonly string[],
    wrapper?: readonly string[],
  ): Promise<Program>;
  /** Runs `serve` with flags that should make it exit, and returns its exit code and stderr. */
  startExpectingExit(
    flags: readonly string[],
  ): Promise<{ readonly code: number | null; readonly stderr: string }>;
}

const PROGRAM = fileURLToPath(
  new URL("../../../dist/main.js", import.meta.url),
);
const START_TIMEOUT_MS = 120_000;
const POLL_MS = 10;

/**
 * Registers hooks that stop the servers and remove their files after each test or after the suite.
 * The hook fails if a server logged one of `secrets`.
 */
export function usePrograms(
  lifetime: "test" | "suite",
  secrets: readonly string[] = [],
): Programs {
  let dir = "";
  const children: Child[] = [];
  const callers: Caller[] = [];

  const before = lifetime === "test" ? beforeEach : beforeAll;
  const after = lifetime === "test" ? afterEach : afterAll;
  before(async () => {
    dir = await mkdtemp(join(tmpdir(), "loader-test-"));
  });
  after(async () => {
    for (const caller of callers.splice(0)) caller.close();
    const ended = children.splice(0);
    for (const child of ended) await child.end("SIGTERM");
    await rm(dir, { recursive: true, force: true });
    for (const secret of secrets)
      expect(ended.map(({ stderr }) => stderr()).join("")).not.toContain(
        secret,
      );
  });

  function run(
    flags: readonly string[],
    wrapper: readonly string[] = [],
  ): Child {
    const child = spawnProgram([
      ...[...wrapper, process.execPath, PROGRAM, "serve"],
      ...["--insecure", "--address", "127.0.0.1:0"],
      ...["--metrics-address", "127.0.0.1:0"],
      ...["--health-address", "127.0.0.1:0"],
      ...["--cache-dir", join(dir, "cache")],
      ...flags,
    ]);
    children.push(child);
    return child;
  }

  return {
    dir: () => dir,
    async start(flags = [], wrapper = []) {
      const child = run(flags, wrapper);
      const listening = await logged(child, "listening");
      const caller = connect(String(listening["address"]));
      callers.push(caller);
      return {
        ...caller,
        pid: child.pid,
        healthUrl: `http://${String(listening["healthAddress"])}`,
        lines: (msg) => linesOf(child, msg),
        logged: (msg) => logged(child, msg),
        stop: () => child.end("SIGTERM"),
        kill: () => child.end("SIGKILL"),
      };
    },
    async startExpectingExit(flags) {
      const child = run(flags);
      return { code: await child.exitCode(), stderr: child.stderr() };
    },
  };
}

interface Child {
  readonly pid: number;
  readonly stderr: () => string;
  readonly hasEnded: () => boolean;
  /** Waits for the process to exit. */
  exitCode(): Promise<number | null>;
  end(signal: "SIGKILL" | "SIGTERM"): Promise<void>;
}

const running = new Set<ChildProcess>();
process.once("exit", () => {
  for (const child of running) child.kill("SIGKILL");
});

function spawnProgram([command = "", ...args]: readonly string[]): Child {
  const child: ChildProcess = spawn(command, args, {
    stdio: ["ignore", "ignore", "pipe"],
    // Do not inherit configuration environment variables or a Docker config from the user who runs
    // the tests.
    env: { PATH: process.env["PATH"] },
  });
  let stderr = "";
  child.stderr?.setEncoding("utf8").on("data", (chunk: string) => {
    stderr += chunk;
  });
  let hasEnded = false;
  // Wait for "close", because output may still be unread at "exit".
  const closed = once(child, "close").then(() => (hasEnded = true));
  running.add(child);
  child.once("close", () => running.delete(child));
  return {
    pid: child.pid ?? 0,
    stderr: () => stderr,
    hasEnded: () => hasEnded,
    async exitCode() {
      await closed;
      return child.exitCode;
    },
    async end(signal) {
      if (!hasEnded) child.kill(signal);
      await closed;
    },
  };
}

async function logged(child: Child, msg: string): Promise<LogLine> {
  const deadlineAtMs = performance.now() + START_TIMEOUT_MS;
  for (;;) {
    const [line] = linesOf(child, msg);
    if (line !== undefined) return line;
    if (child.hasEnded() || performance.now() > deadlineAtMs)
      throw new Error(`no line "${msg}" in: ${child.stderr()}`);
    await delay(POLL_MS);
  }
}

function linesOf({ stderr }: Child, msg: string): LogLine[] {
  return (
    stderr()
      .split("\n")
      // Drop the last line, which may be incomplete.
      .slice(0, -1)
      .map((text) => readLogLine(text) as LogLine | null)
      .filter((line) => line !== null)
      .filter((line) => line.msg === msg)
  );
}
