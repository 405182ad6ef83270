import { join } from "node:path";

import {
  afterAll,
  afterEach,
  beforeAll,
  beforeEach,
  expect,
  onTestFinished,
} from "vitest";

import { readLogLine } from "../log-lines.js";
import { connect, type Caller } from "./steps.js";
import { tempDir } from "./workspace.js";
import { serveCommand, startFunction } from "./server.js";
import { startCommand } from "./command.js";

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

/**
 * Registers hooks that stop the servers after each test or after the suite.
 * The hook fails if a server logged one of `secrets`.
 */
export function usePrograms(
  lifetime: "test" | "suite",
  secrets: readonly string[] = [],
): Programs {
  let dir = "";
  const started: Program[] = [];
  const output: string[] = [];

  const before = lifetime === "test" ? beforeEach : beforeAll;
  const after = lifetime === "test" ? afterEach : afterAll;
  before(() => {
    dir = tempDir();
  });
  after(async () => {
    for (const program of started) program.close();
    for (const program of started.splice(0)) await program.stop();
    const logged = output.splice(0).join("\n");
    for (const secret of secrets) expect(logged).not.toContain(secret);
  });

  return {
    dir: () => dir,
    async start(flags = [], wrapper = []) {
      const entries = [];
      const server = await startFunction({
        cacheDir: join(dir, "cache"),
        flags,
        wrapper,
        onLine(line) {
          output.push(line);
          entries.push(readLogLine(line));
        },
      });
      const { healthAddress } = await server.logged("listening");
      const program = {
        ...connect(server.address),
        pid: server.pid,
        healthUrl: `http://${healthAddress}`,
        lines: (msg) => entries.filter((entry) => entry?.msg === msg),
        logged: server.logged,
        stop: async () => void (await server.stop()),
        kill: async () => void (await server.stop("SIGKILL")),
      };
      started.push(program);
      return program;
    },
    async startExpectingExit(flags) {
      const { child, ended } = startCommand(
        serveCommand({ cacheDir: join(dir, "cache"), flags }),
      );
      onTestFinished(() => void child.kill("SIGKILL"));
      const { code, stderr } = await ended;
      output.push(stderr);
      return { code, stderr };
    },
  };
}
