import { spawn } from "node:child_process";
import { EventEmitter, once } from "node:events";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { fileURLToPath } from "node:url";

import { NODE_FLAGS } from "../scripts/lib/xpkg/runtime-image.mjs";

/** A server in its own process. */
export interface ServerProcess {
  readonly pid: number;
  /** The listen address, as `host:port`. */
  readonly address: string;
  /** Resolves to the exit code, or `null` if a signal ended the process. */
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
  /** Sends SIGTERM, and SIGKILL after 30 s. Resolves like `ended`. */
  stop(): Promise<number | null>;
}

/** The fields of one JSON log line. */
export type LoggedFields = Readonly<Record<string, unknown>>;

export interface FunctionOptions {
  readonly moduleDir: string;
  readonly cacheDir: string;
  /** Additional flags for `serve`. `--insecure` is added unless they include `--tls-certs-dir`. */
  readonly flags?: readonly string[];
  readonly nodeFlags?: readonly string[];
}

const START_TIMEOUT_MS = 30_000;
const STOP_TIMEOUT_MS = 30_000;

/** Starts the built program on a free loopback port. */
export function startFunction(
  options: FunctionOptions,
): Promise<ServerProcess> {
  const flags = options.flags ?? [];
  return startServer([
    ...(options.nodeFlags ?? []),
    join(import.meta.dirname, "../dist/main.js"),
    "serve",
    ...(flags.includes("--tls-certs-dir") ? [] : ["--insecure"]),
    // Overrides DEBUG, because the address is read from JSON log lines.
    "--no-debug",
    ...["--address", "127.0.0.1:0", "--metrics-address", "127.0.0.1:0"],
    ...["--health-address", "127.0.0.1:0"],
    ...["--module-dir", options.moduleDir],
    ...["--cache-dir", options.cacheDir],
    ...flags,
  ]);
}

/** Starts the bare grpc-js server that serves as the baseline. */
export function startEcho(): Promise<ServerProcess> {
  const program = fileURLToPath(new URL("./echo-server.ts", import.meta.url));
  return startServer(["--import", "tsx", program]);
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
 * @throws Error with the server's reason if no snapshot will be taken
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
    ...failures,
  ];
  const line = await Promise.race(outcomes.map((one) => server.logged(one)));
  if (line["msg"] === outcomes[0]) return line;
  throw new Error(`expected a snapshot, got ${JSON.stringify(line)}`);
}

async function startServer(args: readonly string[]): Promise<ServerProcess> {
  const child = spawn(process.execPath, [...NODE_FLAGS, ...args], {
    stdio: ["ignore", "ignore", "pipe"],
  });
  const ended = new Promise<number | null>((resolve) => {
    child.once("exit", resolve);
  });
  const closed = new Promise((resolve) => child.once("close", resolve));
  const lastLines: string[] = [];
  const lines = new EventEmitter();
  const firsts = new Map<unknown, LoggedFields>();
  const counts = new Map<unknown, number>();

  const address = await new Promise<string>((resolve, reject) => {
    const timer = setTimeout(() => {
      child.kill("SIGKILL");
      reject(
        new Error(
          `no "listening" line within 30 s; its last lines: ${lastLines.join(" | ")}`,
        ),
      );
    }, START_TIMEOUT_MS);
    createInterface({ input: child.stderr }).on("line", (line) => {
      lastLines.push(line);
      if (lastLines.length > 10) lastLines.shift();
      const fields = fieldsOf(line);
      const { msg } = fields;
      counts.set(msg, (counts.get(msg) ?? 0) + 1);
      if (typeof msg === "string" && !firsts.has(msg)) {
        firsts.set(msg, fields);
        lines.emit(msg);
      }
      if (msg !== "listening" || typeof fields["address"] !== "string") return;
      clearTimeout(timer);
      resolve(fields["address"]);
    });
    child.once("error", reject);
    child.once("close", (code, signal) => {
      clearTimeout(timer);
      const how = signal ?? `code ${String(code)}`;
      reject(
        new Error(
          `ended with ${how} before it listened: ${lastLines.join(" | ")}`,
        ),
      );
    });
  });

  return {
    pid: child.pid ?? 0,
    address,
    ended,
    async logged(message) {
      if (!firsts.has(message))
        await Promise.race([once(lines, message), closed]);
      const fields = firsts.get(message);
      if (fields !== undefined) return fields;
      throw new Error(
        `exited without logging "${message}": ${lastLines.join(" | ")}`,
      );
    },
    count: (message) => counts.get(message) ?? 0,
    recentLines: () => lastLines.map(fieldsOf),
    async stop() {
      if (child.exitCode !== null || child.signalCode !== null)
        return child.exitCode;
      child.kill("SIGTERM");
      const timer = setTimeout(() => child.kill("SIGKILL"), STOP_TIMEOUT_MS);
      const code = await ended;
      clearTimeout(timer);
      return code;
    },
  };
}

/** Returns no fields for a line that is not JSON. */
function fieldsOf(line: string): LoggedFields {
  try {
    return (JSON.parse(line) ?? {}) as LoggedFields;
  } catch {
    return {};
  }
}
