import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";

export function collectGarbage(): void {
  setFlagsFromString("--expose-gc");
  (runInNewContext("gc") as () => void)();
}

/** Heap usage after garbage collection. Only for `.isolated` tests. */
export function usedBytes(): number {
  collectGarbage();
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
