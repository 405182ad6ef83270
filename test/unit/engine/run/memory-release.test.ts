import { afterEach, beforeEach, describe, expect, it, vi } from "vitest";

import { createMemoryRelease } from "../../../../src/engine/run/memory-release.js";

const MiB = 1024 * 1024;

describe("engine/run/memory-release", () => {
  beforeEach(() => vi.useFakeTimers());
  afterEach(() => vi.useRealTimers());

  it.each([
    {
      name: "does not release memory after many small runs",
      peaksMiB: Array<number>(100).fill(2),
      want: 0,
    },
    {
      name: "does not release memory after one 5 MiB run",
      peaksMiB: [5],
      want: 0,
    },
    {
      name: "releases memory once after two 5 MiB runs",
      peaksMiB: [5, 5],
      want: 1,
    },
    {
      name: "releases memory once after several large runs",
      peaksMiB: [20, 20, 20],
      want: 1,
    },
  ])("$name", ({ peaksMiB, want }) => {
    const release = vi.fn();
    const memory = createMemoryRelease(release);

    for (const peak of peaksMiB) memory.runEnded(peak * MiB);
    vi.runAllTimers();

    expect(release).toHaveBeenCalledTimes(want);
  });

  it("releases again after later runs, but not after it is closed", () => {
    const release = vi.fn();
    const memory = createMemoryRelease(release);

    for (const isLast of [false, false, true]) {
      memory.runEnded(20 * MiB);
      if (isLast) memory.close();
      vi.runAllTimers();
    }

    expect(release).toHaveBeenCalledTimes(2);
  });
});
