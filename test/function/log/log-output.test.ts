import { execFileSync } from "node:child_process";
import { closeSync, constants, openSync, readSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";

import { afterEach, beforeEach, describe, expect, it } from "vitest";

import {
  openLogOutput,
  type LostLines,
} from "../../../src/function/log/log-output.js";
import { tempDir } from "../../support/harness/workspace.js";

/** The capacity of a pipe. */
const PIPE_BYTES = 64 * 1024;

let dir: string;
/** A FIFO opened for both reading and writing. It is non-blocking, like the program's stderr. */
let pipe: number;

describe("function/log/log-output", () => {
  beforeEach(() => {
    dir = tempDir();
    execFileSync("mkfifo", [join(dir, "pipe")]);
    pipe = openSync(join(dir, "pipe"), constants.O_RDWR | constants.O_NONBLOCK);
  });
  afterEach(() => {
    closeSync(pipe);
  });

  /** Reads the pipe's current contents. */
  function read(): string {
    const buffer = Buffer.alloc(2 * PIPE_BYTES);
    try {
      return buffer.toString("utf8", 0, readSync(pipe, buffer));
    } catch {
      return "";
    }
  }

  async function readUntil(end: string): Promise<string[]> {
    let text = "";
    while (!text.endsWith(end)) {
      text += read();
      await delay(1);
    }
    return text.split("\n").slice(0, -1);
  }

  const lineOf = (number: number) => `${String(number).padEnd(999, "é")}\n`;

  it("writes a line synchronously", () => {
    const output = openLogOutput(pipe, () => undefined);

    output.write("a line\n");

    expect(read()).toBe("a line\n");
  });

  it("buffers lines for a slow reader without losing any", async () => {
    const lost: LostLines[] = [];
    const output = openLogOutput(pipe, (lines) => lost.push(lines));
    const numbers = Array.from({ length: 300 }, (_, i) => i);

    for (const number of numbers) output.write(lineOf(number));
    output.write("last\n");

    const lines = await readUntil("last\n");
    expect(lines).toEqual([
      ...numbers.map((number) => lineOf(number).trimEnd()),
      "last",
    ]);
    expect(lost).toEqual([]);
  });

  it("drops lines when the buffer is full, and logs the number of dropped lines instead", async () => {
    const output = openLogOutput(pipe, ({ lines, errno }) => {
      output.write(`lost ${lines} by ${errno}\n`);
    });
    const count = 2_000;

    for (let number = 0; number < count; number++) output.write(lineOf(number));
    const lines = await readUntil(" by EAGAIN\n");
    output.write("next\n");

    const kept = lines.length - 1;
    expect(kept).toBeGreaterThan(500);
    expect(lines).toEqual([
      ...Array.from({ length: kept }, (_, i) => lineOf(i).trimEnd()),
      `lost ${count - kept} by EAGAIN`,
    ]);
    expect(read()).toBe("next\n");
  });

  it("returns from end() even if the reader stalls", async () => {
    const output = openLogOutput(pipe, () => undefined);
    for (let number = 0; number < 300; number++) output.write(lineOf(number));

    output.end();

    expect(read()).toContain(lineOf(0));
    // Drain the buffer, or its lines would go to the next file that reuses this descriptor.
    await readUntil(lineOf(299));
  });
});
