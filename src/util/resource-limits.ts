import { readFileSync } from "node:fs";

/**
 * A soft resource limit (rlimit) of this process, or Infinity if it is unlimited.
 * @throws Error if `/proc/self/limits` is unreadable
 */
export function softLimit(resource: "address space" | "open files"): number {
  const limits = readFileSync("/proc/self/limits", "utf8");
  const soft = new RegExp(`^Max ${resource} +(\\d+)`, "mu").exec(limits)?.[1];
  return Number(soft ?? Infinity);
}

/** The soft limit on open file descriptors, or Infinity if it is unknown. */
export function maxFileDescriptors(): number {
  try {
    return softLimit("open files");
  } catch {
    return Infinity;
  }
}
