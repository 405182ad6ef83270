import { describe, expect, it } from "vitest";
import { createKeyedQueue } from "../../../src/loader/store/keyed-queue.js";

describe("loader/store/keyed-queue", () => {
  it("runs jobs with the same key in order, without blocking other keys", async () => {
    const serialize = createKeyedQueue();
    const log: string[] = [];
    let finish: () => void = () => undefined;
    const finished = new Promise<void>((resolve) => (finish = resolve));

    const runs = [
      serialize("a", async () => {
        log.push("first begins");
        await finished;
        log.push("first ends");
      }),
      serialize("a", () => Promise.resolve(log.push("second"))),
      serialize("a", () => Promise.resolve(log.push("third"))),
    ];
    await serialize("b", () => Promise.resolve(log.push("another key")));
    finish();
    await Promise.all(runs);

    expect(log).toEqual([
      "first begins",
      "another key",
      "first ends",
      "second",
      "third",
    ]);
  });

  it("returns each job's result, and continues after a failed job", async () => {
    const serialize = createKeyedQueue();

    const failed = serialize("a", () => Promise.reject(new Error("no")));
    const worked = serialize("a", () => Promise.resolve(1));

    await expect(failed).rejects.toThrow("no");
    await expect(worked).resolves.toBe(1);
  });
});
