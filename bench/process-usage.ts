import { readdirSync, readFileSync } from "node:fs";

/** The CPU time of a process's threads, in microseconds. Linux only. */
export function cpuUs(pid: number): number {
  return sumOfThreads(pid, "schedstat", /^(\d+)/) / 1000;
}

/** The CPU time of a process's main thread, in microseconds. Linux only. */
export function mainThreadCpuUs(pid: number): number {
  return Number.parseInt(readFileSync(`/proc/${pid}/schedstat`, "utf8")) / 1000;
}

/** How often a process's threads have gone to sleep. Linux only. */
export function wakeUps(pid: number): number {
  return sumOfThreads(pid, "status", /^voluntary_ctxt_switches:\s+(\d+)/m);
}

function sumOfThreads(pid: number, file: string, pattern: RegExp): number {
  let sum = 0;
  for (const thread of readdirSync(`/proc/${pid}/task`)) {
    try {
      const text = readFileSync(`/proc/${pid}/task/${thread}/${file}`, "utf8");
      sum += Number(pattern.exec(text)?.[1]);
    } catch {
      // The thread has ended.
    }
  }
  return sum;
}

/** The CPU time of a process and its finished children, in microseconds. Linux only. */
export function cpuWithChildrenUs(pid: number): number {
  const { childrenUs, ownUs } = timesOf(pid);
  return ownUs + childrenUs;
}

/** The CPU time of a process's finished children, in microseconds. Linux only. */
export function childCpuUs(pid: number): number {
  return timesOf(pid).childrenUs;
}

function timesOf(pid: number): Record<"childrenUs" | "ownUs", number> {
  const stat = readFileSync(`/proc/${pid}/stat`, "utf8");
  const fields = stat.slice(stat.lastIndexOf(")")).split(" ");
  // A user and a system time, in hundredths of a second.
  const pairAt = (index: number): number =>
    (Number(fields[index]) + Number(fields[index + 1])) * 10_000;
  return { ownUs: pairAt(12), childrenUs: pairAt(14) };
}

/** The peak and current resident set of a process. Linux only. */
export function memoryOf(pid: number): { peakMb: number; residentMb: number } {
  const status = readFileSync(`/proc/${pid}/status`, "utf8");
  const megabytes = (field: string): number =>
    Number(new RegExp(`^${field}:\\s+(\\d+) kB$`, "m").exec(status)?.[1]) /
    1024;
  return { peakMb: megabytes("VmHWM"), residentMb: megabytes("VmRSS") };
}

/** The anonymous and shared memory of a process and its children. Linux only. */
export function anonymousMb(pid: number): number {
  let kilobytes = 0;
  for (const id of readdirSync("/proc").filter((name) => Number(name) > 0)) {
    try {
      const status = readFileSync(`/proc/${id}/status`, "utf8");
      const field = (name: string) =>
        Number(new RegExp(`^${name}:\\s+(\\d+)`, "m").exec(status)?.[1] ?? 0);
      // Between fork and exec, a child reports the pages that it shares with its parent.
      const isChild =
        field("PPid") === pid && status.startsWith("Name:\twasmtime");
      if (Number(id) === pid || isChild)
        kilobytes += field("RssAnon") + field("RssShmem");
    } catch {
      // The process has ended.
    }
  }
  return kilobytes / 1024;
}
