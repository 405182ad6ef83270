import {
  chmodSync,
  existsSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";

import { expect, vi } from "vitest";

/** Writes a shell script that replaces the compiler, and returns its path. `$1` is the job. */
export function writeFakeCompiler(dir: string, script: string): string {
  const program = join(dir, "fake-compiler");
  // A running executable cannot be overwritten (ETXTBSY).
  rmSync(program, { force: true });
  writeFileSync(program, `#!/bin/sh\n${script}\n`);
  chmodSync(program, 0o700);
  return program;
}

/**
 * A script that writes its PID to `<path>.started` and then sleeps. `path` selects the job's
 * artifact or module path.
 */
export function scriptThatWaits(
  path: "artifactPath" | "modulePath" = "artifactPath",
): string {
  return `path=\${1#*'"${path}":"'}; echo $$ > "\${path%%'"'*}.started"; exec sleep 600`;
}

export function hasStarted(path: string): boolean {
  const file = `${path}.started`;
  // The shell creates the file before it writes the PID.
  return existsSync(file) && readFileSync(file, "utf8").endsWith("\n");
}

export function pidOf(path: string): number {
  return Number(readFileSync(`${path}.started`, "utf8"));
}

export function isAlive(pid: number): boolean {
  try {
    return process.kill(pid, 0);
  } catch {
    return false;
  }
}

export async function until(condition: () => boolean): Promise<void> {
  await vi.waitFor(() => expect(condition()).toBe(true), {
    timeout: 20_000,
    interval: 5,
  });
}
