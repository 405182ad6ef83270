import { spawn } from "node:child_process";
import { once } from "node:events";
import { text } from "node:stream/consumers";
import { fileURLToPath } from "node:url";

const PROGRAM = fileURLToPath(new URL("../../dist/main.js", import.meta.url));

/** Runs the built program's `module run` with only PATH and `env` in its environment. */
export async function moduleRun(
  args: readonly string[],
  env: NodeJS.ProcessEnv,
): Promise<{ code: number | null; stdout: string; stderr: string }> {
  const child = spawn(process.execPath, [PROGRAM, "module", "run", ...args], {
    stdio: ["ignore", "pipe", "pipe"],
    env: { PATH: process.env["PATH"], ...env },
  });
  const [stdout, stderr, [code]] = await Promise.all([
    text(child.stdout),
    text(child.stderr),
    once(child, "close"),
  ]);
  return { code, stdout, stderr: withoutProgress(stderr) };
}

/** Removes the CLI's progress lines, whose number depends on the machine's load. */
export function withoutProgress(stderr: string): string {
  return stderr.replaceAll(/^[a-z ]+: running for \d+ s: .*\n/gmu, "");
}
