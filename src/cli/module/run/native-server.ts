/** Starts a function's own gRPC server with a shell command, and stops it again. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { type AddressInfo, connect, createServer } from "node:net";
import { createInterface } from "node:readline";
import { setImmediate, setTimeout } from "node:timers/promises";

import { errnoOf, quoted } from "../../../common/errors.js";
import { ConfigError, type Environment } from "../../../config/config.js";

export interface NativeServer {
  /** `127.0.0.1:<port>` */
  readonly address: string;
  readonly port: number;
  /** Discards the further output. */
  mute(): void;
  /** Stops the command and every process that it started. */
  stop(): Promise<void>;
}

export interface NativeServerOptions {
  /** Receives a function that describes the wait for the server, for progress lines. */
  readonly onStart?: (describeWait: () => string) => void;
  /** By default, a free port is used. */
  readonly wantedPort?: number | undefined;
  /** Applied to each line of output. */
  readonly redact?: (text: string) => string;
}

/** After this long, a command that does not listen is probably not compiling any more. */
const LONG_COMPILE_MS = 5 * 60_000;
const HOST = "127.0.0.1";
const POLL_INTERVAL_MS = 20;
const STOP_TIMEOUT_MS = 1_000;
const SIGNALS = ["SIGHUP", "SIGINT", "SIGTERM"] as const;

/**
 * Runs the command with the flags that the servers of Crossplane's SDKs take, and waits until it
 * listens. The command may compile first, so there is no time limit. Its output goes to stderr.
 * @throws ConfigError flag-invalid if the command ends first
 */
export async function startNativeServer(
  command: string,
  env: Environment,
  { onStart, redact, wantedPort }: NativeServerOptions = {},
): Promise<NativeServer> {
  const port = wantedPort ?? (await probePort(0));
  const address = `${HOST}:${port}`;
  const longCompile = AbortSignal.timeout(LONG_COMPILE_MS);
  onStart?.(() => {
    const hint = longCompile.aborted
      ? "if the server has started, check that it gets --insecure and --address"
      : "a first compile can take minutes";
    return `waiting for --native's server to listen on ${address}; ${hint}`;
  });
  const child = spawn(
    "/bin/sh",
    ["-c", `${command.trimEnd()} --insecure --address ${address}`],
    // Its own process group, because a command such as `go run` starts the server as a child.
    { detached: true, env, stdio: ["ignore", "pipe", "pipe"] },
  );
  await once(child, "spawn");
  const closed = once(child, "close");
  let isForwarding = true;
  for (const output of [child.stdout, child.stderr])
    if (redact === undefined)
      output.on("data", (chunk: Buffer) => {
        if (isForwarding) process.stderr.write(chunk);
      });
    else
      // A chunk may end within a secret.
      createInterface({ input: output }).on("line", (line) => {
        if (isForwarding) process.stderr.write(`${redact(line)}\n`);
      });

  const signalGroup = (signal: NodeJS.Signals): void => {
    try {
      if (child.pid !== undefined) process.kill(-child.pid, signal);
    } catch (thrown) {
      // The group is gone. macOS reports EPERM while it has only zombies.
      if (!["EPERM", "ESRCH"].includes(errnoOf(thrown))) throw thrown;
    }
  };
  // The terminal does not signal another process group.
  const onSignal = (signal: NodeJS.Signals): void => {
    void stop().then(() => process.kill(process.pid, signal));
  };
  for (const signal of SIGNALS) process.on(signal, onSignal);

  function mute(): void {
    isForwarding = false;
  }

  async function stop(): Promise<void> {
    // Forward the lines that arrived with the response, but not those about the shutdown.
    await setImmediate();
    mute();
    // After SIGINT, unlike after SIGTERM, `go run` removes its temporary files.
    signalGroup("SIGINT");
    await Promise.race([closed, pause(STOP_TIMEOUT_MS)]);
    signalGroup("SIGKILL");
    child.stdout.destroy();
    child.stderr.destroy();
    for (const signal of SIGNALS) process.off(signal, onSignal);
  }

  while (!(await isListening(port))) {
    const status = child.exitCode ?? child.signalCode;
    if (status !== null) {
      await Promise.race([closed, pause(STOP_TIMEOUT_MS)]);
      await stop();
      throw new ConfigError(
        "flag-invalid",
        `--native: expected ${quoted(redact?.(command) ?? command, 1_000)} to serve the function with --insecure --address ${address}, but it exited with ${status}`,
      );
    }
    await setTimeout(POLL_INTERVAL_MS);
  }
  return { address, port, mute, stop };
}

/** Waits without keeping the process alive. */
function pause(ms: number): Promise<void> {
  return setTimeout(ms, undefined, { ref: false });
}

/**
 * Binds a local port, releases it and returns its number. Throws if it is in use.
 * @param wanted 0 lets the kernel choose
 */
export async function probePort(wanted: number): Promise<number> {
  const server = createServer().listen(wanted, HOST);
  await once(server, "listening");
  const { port } = server.address() as AddressInfo;
  await once(server.close(), "close");
  return port;
}

export async function isListening(port: number): Promise<boolean> {
  const socket = connect(port, HOST);
  try {
    await once(socket, "connect");
    // A socket can connect to itself if the kernel picks the same port as its source.
    return socket.localPort !== port;
  } catch {
    return false;
  } finally {
    socket.destroy();
  }
}
