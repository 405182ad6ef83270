/** Starts servers in child processes, for tests and benchmarks. */
import { type ChildProcess, spawn } from "node:child_process";
import { EventEmitter, once } from "node:events";
import { join } from "node:path";
import { createInterface } from "node:readline";

import { NODE_FLAGS } from "../../../scripts/lib/xpkg/runtime-image.mjs";
import { readLogLine } from "../log-lines.js";
import { PROGRAM } from "./command.js";
import { root } from "../committed-files.js";

/** A server in its own process. */
export interface ServerProcess {
  readonly pid: number;
  /** The listen address, as `host:port`. */
  readonly address: string;
  /** Resolves to the exit code, or `null` if a signal ended the process, once the log is read. */
  readonly ended: Promise<number | null>;
  /**
   * Waits for the first log line with this message, and returns its fields.
   * @throws Error if the process exits first
   */
  logged(message: string): Promise<LoggedFields>;
  /** Returns how often the server has logged this message. */
  count(message: string): number;
  /** Returns the fields of the last ten log lines. */
  recentLines(): LoggedFields[];
  /** Sends SIGTERM or `signal`, and SIGKILL after 30 s. Resolves like `ended`. */
  stop(signal?: NodeJS.Signals): Promise<number | null>;
}

/** The fields of one JSON log line. */
export type LoggedFields = Readonly<Record<string, unknown>>;

export interface ServerOptions {
  /** The variables besides PATH. */
  readonly env?: NodeJS.ProcessEnv;
  /** Receives each line of the log. The server keeps few, because a benchmark logs millions. */
  readonly onLine?: (line: string) => void;
}

export interface FunctionOptions extends ServerOptions {
  /** The `dist/main.js` to run. Default: that of this checkout. */
  readonly program?: string;
  readonly moduleDir?: string;
  readonly cacheDir: string;
  /** Additional flags for `serve`. `--insecure` is added unless they include `--tls-certs-dir`. */
  readonly flags?: readonly string[];
  readonly nodeFlags?: readonly string[];
  /** A command, such as `prlimit`, that execs its remaining arguments. */
  readonly wrapper?: readonly string[];
}

const START_TIMEOUT_MS = 120_000;
const STOP_TIMEOUT_MS = 30_000;

const running = new Set<ChildProcess>();
process.once("exit", () => {
  for (const child of running) child.kill("SIGKILL");
});

/** The command line of the built program on free loopback ports, with the image's Node.js flags. */
export function serveCommand(options: FunctionOptions): string[] {
  const { moduleDir, flags = [], nodeFlags = [], wrapper = [] } = options;
  return [
    ...wrapper,
    process.execPath,
    ...NODE_FLAGS,
    ...nodeFlags,
    options.program ?? PROGRAM,
    "serve",
    ...(flags.includes("--tls-certs-dir") ? [] : ["--insecure"]),
    "--address",
    "127.0.0.1:0",
    "--metrics-address",
    "127.0.0.1:0",
    "--health-address",
    "127.0.0.1:0",
    ...(moduleDir === undefined ? [] : ["--module-dir", moduleDir]),
    "--cache-dir",
    options.cacheDir,
    ...flags,
  ];
}

/** Starts the built program, and waits until it listens. */
export function startFunction(
  options: FunctionOptions,
): Promise<ServerProcess> {
  return startServer(serveCommand(options), options);
}

/** Starts the bare grpc-js server that is the baseline of the benchmarks. */
export function startEcho(): Promise<ServerProcess> {
  const program = join(root, "bench/echo-server.ts");
  return startServer(
    [process.execPath, ...NODE_FLAGS, "--import", "tsx", program],
    {},
  );
}

/** Runs `use` with the servers, and always stops them afterwards. */
export async function withServers<T>(
  starting: readonly Promise<ServerProcess>[],
  use: (servers: readonly ServerProcess[]) => Promise<T>,
): Promise<T> {
  const settled = await Promise.allSettled(starting);
  const servers = settled.flatMap((start) =>
    start.status === "fulfilled" ? [start.value] : [],
  );
  try {
    const failed = settled.find((start) => start.status === "rejected");
    if (failed !== undefined) throw failed.reason;
    return await use(servers);
  } finally {
    await Promise.all(servers.map((server) => server.stop()));
  }
}

/**
 * Waits for the server's first snapshot, and returns its log line.
 * @throws Error with the server's reason if the attempt fails
 */
export async function snapshotTaken(
  server: ServerProcess,
  failures = [
    "optimized compile failed; keeping baseline code",
    "compile failed",
  ],
): Promise<LoggedFields> {
  const outcomes = [
    "snapshot taken",
    "no snapshot: every run initializes the module",
    "snapshot failed; a later call retries it",
    ...failures,
  ];
  const line = await Promise.race(outcomes.map((one) => server.logged(one)));
  if (line["msg"] === outcomes[0]) return line;
  throw new Error(`expected a snapshot, got ${JSON.stringify(line)}`);
}

async function startServer(
  [command = "", ...args]: readonly string[],
  { env, onLine }: ServerOptions,
): Promise<ServerProcess> {
  const child = spawn(command, args, {
    env: { PATH: process.env["PATH"], ...env },
    stdio: ["ignore", "ignore", "pipe"],
  });
  running.add(child);
  const ended = once(child, "close").then(() => {
    running.delete(child);
    return child.exitCode;
  });
  const lastLines: string[] = [];
  const messages = new EventEmitter();
  const firsts = new Map<string, LoggedFields>();
  const counts = new Map<string, number>();
  createInterface({ input: child.stderr }).on("line", (line) => {
    onLine?.(line);
    lastLines.push(line);
    if (lastLines.length > 10) lastLines.shift();
    const entry = readLogLine(line);
    if (entry === null) return;
    counts.set(entry.msg, (counts.get(entry.msg) ?? 0) + 1);
    if (firsts.has(entry.msg)) return;
    firsts.set(entry.msg, entry);
    messages.emit(`logged ${entry.msg}`);
  });

  async function logged(message: string): Promise<LoggedFields> {
    if (!firsts.has(message))
      await Promise.race([once(messages, `logged ${message}`), ended]);
    const fields = firsts.get(message);
    if (fields !== undefined) return fields;
    const status = String(child.exitCode ?? child.signalCode);
    throw new Error(
      `exited with ${status} before it logged "${message}": ${lastLines.join(" | ")}`,
    );
  }

  function killUnless<T>(done: Promise<T>, timeoutMs: number): Promise<T> {
    const timer = setTimeout(() => child.kill("SIGKILL"), timeoutMs);
    return done.finally(() => clearTimeout(timer));
  }

  const { address } = await killUnless(logged("listening"), START_TIMEOUT_MS);
  return {
    pid: child.pid ?? 0,
    address: String(address),
    ended,
    logged,
    count: (message) => counts.get(message) ?? 0,
    recentLines: () => lastLines.map((line) => readLogLine(line) ?? {}),
    stop(signal) {
      child.kill(signal);
      return killUnless(ended, STOP_TIMEOUT_MS);
    },
  };
}
