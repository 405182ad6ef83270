import { spawn } from "node:child_process";
import { once } from "node:events";
import { createInterface } from "node:readline";
import { fileURLToPath } from "node:url";

/** The options of `direct.ts`. */
export interface DirectOptions {
  readonly modulePath: string;
  readonly requestFile: string;
  readonly cacheDir: string;

  /** Background runs of another module, which stay blocked on an HTTP request. */
  readonly waiting?: { readonly modulePath: string; readonly count: number };
}

/** A process that runs one module through the engine alone. */
export interface DirectProcess {
  /** Runs the module `count` times sequentially, and returns each latency in microseconds. */
  run(count: number): Promise<readonly number[]>;
  stop(): Promise<void>;
}

/**
 * Starts the process, and waits until it has loaded the module.
 * @throws Error if the process exits first
 */
export async function startDirect(
  options: DirectOptions,
): Promise<DirectProcess> {
  const program = fileURLToPath(new URL("./direct.ts", import.meta.url));
  const child = spawn(
    process.execPath,
    ["--import", "tsx", program, JSON.stringify(options)],
    {
      stdio: ["pipe", "pipe", "inherit"],
    },
  );
  const exited = once(child, "exit");
  const lines = createInterface({ input: child.stdout })[
    Symbol.asyncIterator
  ]();

  async function readLine<T>(): Promise<T> {
    const line: IteratorResult<string, undefined> = await lines.next();
    if (line.value === undefined) {
      throw new Error("the direct process exited without a response");
    }
    return JSON.parse(line.value) as T;
  }

  await readLine();
  return {
    async run(count) {
      child.stdin.write(`${count}\n`);
      return (await readLine<{ samplesUs: number[] }>()).samplesUs;
    },
    async stop() {
      child.stdin.end();
      await exited;
    },
  };
}
