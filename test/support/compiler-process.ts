import { readdirSync, readFileSync } from "node:fs";

import { expect, vi } from "vitest";

/** A small compile can start and end between two polls at the default 50 ms. */
const POLL_MS = 1;

/** Stops the compiler process, so that the load cannot finish, and returns its process ID. */
export function pauseCompiler(): Promise<number> {
  return vi.waitFor(
    () => {
      const pid = children().map(Number).find(isCompiling);
      if (pid === undefined) throw new Error("no compiler is running");
      process.kill(pid, "SIGSTOP");
      // It may have exited just before the signal.
      expect(readFileSync(`/proc/${pid}/status`, "utf8")).toMatch(
        /^State:\s+T/m,
      );
      return pid;
    },
    { interval: POLL_MS },
  );
}

/** Whether the process is compiling, as opposed to running the check that precedes a compile. */
function isCompiling(pid: number): boolean {
  return readFileSync(`/proc/${pid}/cmdline`, "utf8").includes('{"compile":');
}

/** The IDs of this process's running children. */
export function children(): string[] {
  return readdirSync("/proc")
    .filter((pid) => /^\d+$/.test(pid))
    .filter((pid) => {
      try {
        const stat = readFileSync(`/proc/${pid}/stat`, "utf8");
        // "pid (name) state ppid …"; a name may hold spaces and parentheses.
        const [state, parent] = stat
          .slice(stat.lastIndexOf(")") + 2)
          .split(" ");
        return parent === String(process.pid) && state !== "Z";
      } catch {
        return false;
      }
    });
}
