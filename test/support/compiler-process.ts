import { readdirSync, readFileSync } from "node:fs";

import { expect, vi } from "vitest";

/** Stops the compiler process, so that the load cannot finish, and returns its process ID. */
export function pauseCompiler(): Promise<number> {
  return vi.waitFor(() => {
    const [pid] = children().map(Number);
    if (pid === undefined) throw new Error("no compiler is running");
    process.kill(pid, "SIGSTOP");
    // It may have exited just before the signal.
    expect(readFileSync(`/proc/${pid}/status`, "utf8")).toMatch(/^State:\s+T/m);
    return pid;
  });
}

/** Processes that this one started and that have not ended. */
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
