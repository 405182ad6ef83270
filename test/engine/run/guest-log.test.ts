import { describe, expect, it } from "vitest";

import { crashText, logGuestLines } from "../../../src/engine/run/guest-log.js";
import type { GuestLine } from "../../../src/engine/native.js";
import { createLogCollector } from "../../support/engine.js";

function log(lines, logger, droppedLines = 0) {
  return logGuestLines(
    { lines, droppedLines },
    { logger, redact: (text) => text },
    false,
  );
}

describe("engine/run/guest-log", () => {
  it.each<{ source: GuestLine["source"]; level: string; message: string }>([
    { source: "debug", level: "debug", message: "guest log" },
    { source: "info", level: "info", message: "guest log" },
    { source: "warn", level: "warn", message: "guest log" },
    { source: "error", level: "error", message: "guest log" },
    { source: "stdout", level: "info", message: "guest stdout" },
    { source: "stderr", level: "info", message: "guest stderr" },
  ])("logs $source at level $level", ({ source, level, message }) => {
    const { logger, lines } = createLogCollector();

    void log([{ source, message: "hello", pairs: [] }], logger);

    // Guest text goes in a field; the log message is the runtime's.
    expect(lines).toEqual([{ level, message, fields: { guest: "hello" } }]);
  });

  it("restores escaped tabs", () => {
    const { logger, lines } = createLogCollector();
    const message = "\\u{9}/src/main.go:12\\u{1b}";

    void log([{ source: "stderr", message, pairs: [["at", message]] }], logger);

    const shown = "\t/src/main.go:12\\u{1b}";
    expect(lines[0]?.fields).toEqual({ guest: shown, kv: { at: shown } });
  });

  it("keeps the order of the lines", () => {
    const { logger, lines } = createLogCollector();
    const texts = ["one", "two", "three"];

    void log(
      texts.map((message) => ({ source: "info", message, pairs: [] })),
      logger,
    );

    expect(lines.map(({ fields }) => fields["guest"])).toEqual(texts);
  });

  it("logs key-value pairs under kv, keeping the last value of a duplicate key", () => {
    const { logger, lines } = createLogCollector();
    const pairs: GuestLine["pairs"] = [
      ["a", "1"],
      ["b", "2"],
      ["a", "3"],
    ];

    void log([{ source: "info", message: "hello", pairs }], logger);

    expect(lines[0]?.fields).toEqual({
      guest: "hello",
      kv: { a: "3", b: "2" },
    });
  });

  it("treats __proto__ and other special keys as plain keys", () => {
    const { logger, lines } = createLogCollector();
    const keys = ["__proto__", "constructor", "toJSON", "guest", "level"];
    const pairs = keys.map((key): [string, string] => [key, `value of ${key}`]);

    void log([{ source: "info", message: "hello", pairs }], logger);

    const fields = lines[0]?.fields ?? {};
    const kv = fields["kv"] as object;
    expect(fields["guest"]).toBe("hello");
    expect(Object.getPrototypeOf(kv)).toBeNull();
    expect(Object.entries(kv)).toEqual(pairs);
    expect("polluted" in {}).toBe(false);
  });

  it("logs the number of dropped lines last", () => {
    const { logger, lines } = createLogCollector();

    void log([{ source: "info", message: "hello", pairs: [] }], logger, 7);

    expect(lines[1]).toEqual({
      level: "warn",
      message: "guest output truncated",
      fields: { droppedLines: 7 },
    });
  });

  it("logs nothing when the guest has no output", () => {
    const { logger, lines } = createLogCollector();

    void log([], logger);

    expect(lines).toEqual([]);
  });
});

describe("engine/run/guest-log crashText", () => {
  const longPath = `registry/src/${"x".repeat(160)}/lib.rs`;

  it.each([
    { name: "no output", stderr: "", want: "" },
    {
      name: "a C assertion failure",
      stderr: "Assertion failed: n > 0 (greeter.c: greet: 12)\nbye",
      want: "Assertion failed: n > 0 (greeter.c: greet: 12)",
    },
    {
      name: "a Go panic after other log lines",
      stderr:
        "2026/12/22 12:40:07 INFO greeting\npanic: assignment to entry in nil map\ngoroutine 1 [running]:\nmain.run()\n\t/src/main.go:12 +0x1f",
      want: "panic: assignment to entry in nil map",
    },
    {
      name: "a Rust panic",
      stderr:
        "thread 'main' panicked at src/lib.rs:1:2:\ncalled `Option::unwrap()` on a `None` value\nnote: run with `RUST_BACKTRACE=1`",
      want: "thread 'main' panicked at src/lib.rs:1:2: called `Option::unwrap()` on a `None` value",
    },
    {
      name: "a Rust panic with a source path that is too long to include",
      stderr: `thread '<unnamed>' panicked at ${longPath}:1:2:\nno region in the composite resource`,
      want: "no region in the composite resource",
    },
    {
      name: "a Python traceback",
      stderr:
        'Traceback (most recent call last):\n  File "app.py", line 9, in run\n    region = spec["region"]\nKeyError: \'region\'',
      want: "Traceback (most recent call last): KeyError: 'region'",
    },
    {
      name: "a line that ends with a colon and has no unindented line after it",
      stderr: "cannot go on:\n  at run",
      want: "cannot go on:",
    },
    {
      name: "a long line",
      stderr: "😀".repeat(300),
      want: `${"😀".repeat(199)}…`,
    },
  ])("summarizes stderr that has $name", ({ stderr, want }) => {
    const lines = stderr.split("\n").map((message) => ({
      source: "stderr" as const,
      message,
      pairs: [],
    }));
    const other = { source: "stdout" as const, message: "panic: x", pairs: [] };

    expect(crashText([other, ...lines, other])).toBe(want);
  });
});

it("a long output is logged in order over several event-loop turns", async () => {
  const { lines, logger } = createLogCollector();
  const numbers = Array.from({ length: 25 }, (_, index) => `${index}`);
  const output = numbers.map((message) => ({
    source: "info",
    message,
    pairs: [],
  }));

  const logged = log(output, logger);
  expect(lines).toHaveLength(10);
  await logged;

  expect(lines.map(({ fields }) => fields["guest"])).toEqual(numbers);
});
