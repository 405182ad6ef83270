import { readFileSync } from "node:fs";

/** Samples of a process's resident set. */
export interface ResidentSampler {
  /** The samples in order, with NaN for each failed reading. */
  samplesMb(): readonly number[];
  /** The latest sample, even after a reset; NaN if there is none. */
  latestMb(): number;
  /** Discards the samples so far. */
  reset(): void;
  stop(): void;
}

const EVERY_MS = 100;

/** Samples the resident set of `pid` from /proc until it is stopped. */
export function sampleResident(pid: number): ResidentSampler {
  let samplesMb: number[] = [];
  let latestMb = NaN;
  const timer = setInterval(() => {
    latestMb = residentMb(pid);
    samplesMb.push(latestMb);
  }, EVERY_MS);
  return {
    samplesMb: () => samplesMb,
    latestMb: () => latestMb,
    reset() {
      samplesMb = [];
    },
    stop() {
      clearInterval(timer);
    },
  };
}

/** Returns NaN if the process does not exist. */
function residentMb(pid: number): number {
  try {
    const status = readFileSync(`/proc/${pid}/status`, "utf8");
    return Number(/^VmRSS:\s+(\d+) kB$/m.exec(status)?.[1]) / 1024;
  } catch {
    return NaN;
  }
}
