import {
  type ChildProcess,
  spawn,
  spawnSync,
  type SpawnSyncOptions,
} from "node:child_process";

import { root } from "../support/committed-files.js";

/** Runs a program and returns its stdout. A failure throws with its stderr. */
export function run(
  program: string,
  args: readonly string[],
  options: Pick<SpawnSyncOptions, "cwd" | "env" | "input"> = {},
): string {
  const { error, status, stdout, stderr } = spawnSync(program, args, {
    cwd: root,
    encoding: "utf8",
    maxBuffer: 1024 ** 3,
    ...options,
  });
  if (error) throw new Error(`cannot run ${program}: ${error.message}`);
  if (status !== 0)
    throw new Error(`${[program, ...args].join(" ")} failed: ${stderr.trim()}`);
  return stdout;
}

/** Starts a server, and waits for its first output. */
export function start(
  program: string,
  args: readonly string[],
  env: NodeJS.ProcessEnv,
): Promise<ChildProcess> {
  const child = spawn(program, args, {
    env,
    stdio: ["ignore", "pipe", "inherit"],
  });
  return new Promise((resolve, reject) => {
    child.stdout.once("data", () => resolve(child));
    child.once("error", reject);
    child.once("exit", () => reject(new Error(`${program} exited`)));
  });
}
