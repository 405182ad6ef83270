import { describe, expect, it } from "vitest";
import { yieldToEventLoop } from "../../src/util/yield.js";

describe("util/yield", () => {
  it("resumes one waiter per event loop turn, in order", async () => {
    const { turn, stop } = countTurns();
    const resumed: { name: string; turn: number }[] = [];
    const work = async (name: string): Promise<void> => {
      for (let piece = 0; piece < 2; piece++) {
        await yieldToEventLoop();
        resumed.push({ name, turn: turn() });
      }
    };

    await Promise.all(["a", "b", "c"].map(work));
    stop();

    expect(resumed.map(({ name }) => name).join("")).toBe("abcabc");
    expect(new Set(resumed.map((each) => each.turn)).size).toBe(6);
  });

  it("resumes a waiter after the queue has been empty", async () => {
    await yieldToEventLoop();
    await new Promise((resolve) => setImmediate(resolve));

    await expect(yieldToEventLoop()).resolves.toBeUndefined();
  });
});

function countTurns(): { turn: () => number; stop: () => void } {
  let turns = 0;
  let immediate = setImmediate(function count() {
    turns += 1;
    immediate = setImmediate(count);
  });
  return { turn: () => turns, stop: () => clearImmediate(immediate) };
}
