/** Prints and runs the demo's commands, and stops the processes that are left at the end. */
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";

export type Environment = Readonly<Record<string, string | undefined>>;

export interface Result {
  /** Null = a signal ended the process. */
  readonly exitCode: number | null;
  readonly stdout: string;
  readonly stderr: string;
}

export interface Started {
  readonly child: ChildProcess;
  readonly result: Promise<Result>;
}

export interface Shell {
  /**
   * Prints a command, and starts it.
   * @param command `function-wasm` and its arguments, which have no spaces
   */
  start(command: string, env: Environment): Started;
  /** Stops every process that still runs, and waits for it. Its result is rejected, and no further command starts. */
  close(): Promise<void>;
}

/** @param program the file of the `function-wasm` command */
export function createShell(program: string, cwd: string): Shell {
  const running = new Set<Started>();
  let isClosed = false;
  const requireOpen = (): void => {
    if (isClosed) throw new Error("the demo was stopped");
  };
  return {
    start(command, env) {
      requireOpen();
      console.log(`$ ${command}`);
      const [, ...args] = command.split(" ");
      const child = spawn(process.execPath, [program, ...args], {
        cwd,
        env,
        stdio: ["ignore", "pipe", "pipe"],
      });
      const started = { child, result: resultOf(child).finally(requireOpen) };
      running.add(started);
      child.once("close", () => running.delete(started));
      return started;
    },
    async close() {
      isClosed = true;
      for (const { child } of running) child.kill("SIGTERM");
      await Promise.allSettled([...running].map(({ result }) => result));
    },
  };
}

/** Prints a command's output indented, with short digests. */
export function printOutput(text: string): void {
  const short = text.replaceAll(/(sha256:[0-9a-f]{8})[0-9a-f]{56}/gu, "$1…");
  if (short.trim() !== "")
    console.log(short.trimEnd().replaceAll(/^/gmu, "  "));
}

async function resultOf(child: ChildProcess): Promise<Result> {
  let stdout = "";
  let stderr = "";
  child.stdout?.setEncoding("utf8").on("data", (text: string) => {
    stdout += text;
  });
  child.stderr?.setEncoding("utf8").on("data", (text: string) => {
    stderr += text;
  });
  await once(child, "close");
  return { exitCode: child.exitCode, stdout, stderr };
}
