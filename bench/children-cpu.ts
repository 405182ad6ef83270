import { readFile } from "node:fs/promises";

/** `USER_HZ` is 100 on Linux. */
const TICK_US = 10_000;

/** The CPU time of all descendants that have ended, including their process startup. */
export async function childrenCpuUs(): Promise<number> {
  const stat = await readFile("/proc/self/stat", "utf8");
  const fields = stat.slice(stat.lastIndexOf(")") + 2).split(" ");
  return (Number(fields[13]) + Number(fields[14])) * TICK_US;
}
