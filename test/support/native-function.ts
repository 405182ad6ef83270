import { spawn } from "node:child_process";
import { once } from "node:events";

import { expect, onTestFinished } from "vitest";

import { isListening } from "../../src/cli/module/run/native-server.js";

/** Runs a function's server until the end of the test. Returns its address for `module compare`. */
export async function startNativeFunction(
  [command, ...args]: readonly string[],
  env: NodeJS.ProcessEnv,
  port: number,
): Promise<string> {
  const server = spawn(command, args, { env, stdio: "ignore" });
  const closed = once(server, "close");
  onTestFinished(async () => {
    server.kill();
    await closed;
  });
  await expect.poll(() => isListening(port)).toBe(true);
  return `grpc://127.0.0.1:${port}`;
}
