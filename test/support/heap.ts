import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";

/** Heap usage after garbage collection. Only for `.isolated` tests. */
export function usedBytes(): number {
  setFlagsFromString("--expose-gc");
  (runInNewContext("gc") as () => void)();
  return process.memoryUsage().heapUsed;
}

/** The heap memory that the result of `create` keeps. */
export function keptBytes(create: () => unknown): number {
  const before = usedBytes();
  const kept = [create()];
  const bytes = usedBytes() - before;
  kept.pop();
  return bytes;
}
