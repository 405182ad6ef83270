import { afterEach, beforeEach, describe, expect, it, vi } from "vitest";

import { createMemoryRelease } from "../../../src/engine/run/memory-release.js";

const KiB = 1024;
const MiB = 1024 * KiB;

function setUp() {
  const returnMemory = vi.fn();
  const trimMemory = vi.fn();
  const release = createMemoryRelease({ returnMemory, trimMemory });
  /** Ends ten calls of this size per second. */
  const traffic = (seconds: number, bytes: number) => {
    for (let call = 0; call < 10 * seconds; call++) {
      release.buffersFreed(bytes);
      vi.advanceTimersByTime(100);
    }
  };
  return { release, returnMemory, trimMemory, traffic };
}

describe("engine/run/memory-release", () => {
  beforeEach(() => vi.useFakeTimers());
  afterEach(() => vi.useRealTimers());

  it.each([
    { name: "buffers", buffersMiB: [20, 20, 20], runsMiB: [] },
    { name: "host memory", buffersMiB: [], runsMiB: [20, 20, 20] },
    { name: "both together", buffersMiB: [20], runsMiB: [20] },
  ])(
    "returns memory once, 2 s after a burst of $name",
    ({ buffersMiB, runsMiB }) => {
      const { release, returnMemory } = setUp();

      for (const size of buffersMiB) release.buffersFreed(size * MiB);
      for (const size of runsMiB) release.runEnded(size * MiB);
      vi.advanceTimersByTime(2_000);

      expect(returnMemory).toHaveBeenCalledOnce();
      expect(vi.getTimerCount()).toBe(0);
    },
  );

  it("ignores small calls and small runs, however many", () => {
    const { release } = setUp();

    for (let call = 0; call < 10_000; call++) {
      release.buffersFreed(128 * KiB);
      release.runEnded(2 * MiB);
    }

    expect(vi.getTimerCount()).toBe(0);
  });

  it("returns memory once after a burst under steady light traffic", () => {
    const { release, returnMemory, traffic } = setUp();

    release.buffersFreed(400 * MiB);
    traffic(15, KiB);
    expect(returnMemory).toHaveBeenCalledOnce();

    traffic(60, KiB);
    expect(returnMemory).toHaveBeenCalledOnce();
  });

  it("collects at most every 15 s under steady large calls, and again after they stop", () => {
    const { returnMemory, trimMemory, traffic } = setUp();

    traffic(70, 4 * MiB);
    expect(returnMemory).toHaveBeenCalledTimes(4);
    expect(trimMemory).not.toHaveBeenCalled();

    vi.advanceTimersByTime(2_000);
    expect(returnMemory).toHaveBeenCalledTimes(5);
  });

  it.each([5, 60])(
    "trims a run's %i MiB within a second, without a collection on a busy server",
    (sizeMiB) => {
      const { release, returnMemory, trimMemory, traffic } = setUp();

      release.runEnded(sizeMiB * MiB);
      traffic(1, KiB);
      expect(trimMemory).toHaveBeenCalledOnce();

      traffic(5, KiB);
      expect(trimMemory).toHaveBeenCalledOnce();
      expect(returnMemory).not.toHaveBeenCalled();
    },
  );

  it("cancels a pending release when it is closed", () => {
    const { release } = setUp();
    release.runEnded(60 * MiB);

    release.close();

    expect(vi.getTimerCount()).toBe(0);
  });
});

describe("engine/run/memory-release sweeps", () => {
  beforeEach(() => vi.useFakeTimers());
  afterEach(() => vi.useRealTimers());

  function startSweeping() {
    const heap = { bytes: 80 * MiB };
    const shrinkHeap = vi.fn(() => (heap.bytes = 30 * MiB));
    const releaseMemory = vi.fn(() => Promise.resolve(null));
    const release = createMemoryRelease({
      heapBytes: () => heap.bytes,
      shrinkHeap,
      tuneAllocator: vi.fn(),
    });
    release.startSweeping({ releaseMemory });
    const serve = (callsPerSecond, seconds = 60) => {
      for (let second = 0; second < seconds; second++) {
        for (let call = 0; call < callsPerSecond; call++)
          release.buffersFreed(KiB);
        vi.advanceTimersByTime(1_000);
      }
    };
    return { heap, serve, release, releaseMemory, shrinkHeap };
  }

  it.each([
    ["a polled", 6, 25],
    ["a busy", 1, 26],
    ["an idle", 1, 0],
  ])("releases the memory of %s server %i times a minute", (_, want, rate) => {
    const { serve, releaseMemory, shrinkHeap } = startSweeping();

    serve(rate);

    expect(releaseMemory).toHaveBeenCalledTimes(want);
    expect(shrinkHeap).toHaveBeenCalledOnce();
  });

  it("shrinks the heap again once it has grown by 8 MiB", () => {
    const { heap, serve, shrinkHeap } = startSweeping();
    serve(3);

    heap.bytes += 7 * MiB;
    serve(3, 20);
    expect(shrinkHeap).toHaveBeenCalledOnce();

    heap.bytes += MiB;
    serve(3, 20);
    expect(shrinkHeap).toHaveBeenCalledTimes(2);
  });

  it("shrinks a heap that grew back unnoticed, within two minutes", () => {
    const { heap, serve } = startSweeping();
    serve(3, 10);
    heap.bytes = 80 * MiB;

    serve(3, 110);

    expect(heap.bytes).toBe(30 * MiB);
  });

  it("stops when it is closed", () => {
    startSweeping().release.close();

    expect(vi.getTimerCount()).toBe(0);
  });
});
