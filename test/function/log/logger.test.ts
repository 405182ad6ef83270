import { describe, expect, it } from "vitest";

import { createLogger } from "../../../src/function/log/logger.js";
import { readLogLine } from "../../support/log-lines.js";

function record(debug: boolean) {
  const lines: unknown[] = [];
  const destination = {
    write: (text: string) => lines.push(readLogLine(text.trimEnd())),
  };
  const clock = { nowMs: () => 1_700_000_000_250, monotonicMs: () => 0 };
  return { lines, logger: createLogger({ debug, destination }, clock) };
}

describe("function/log/logger", () => {
  it("writes JSON lines with level and msg first, and no extra fields", () => {
    let written = "";
    const logger = createLogger(
      { debug: false, destination: { write: (text) => (written += text) } },
      { nowMs: () => 1_700_000_000_250, monotonicMs: () => 0 },
    );

    logger.child({ tag: "t" }).info({ address: "[::]:9443" }, "listening");

    expect(written).toBe(
      '{"level":"info","msg":"listening","time":"2023-11-14T22:13:20.250Z","ts":1700000000.25,"tag":"t","address":"[::]:9443"}\n',
    );
  });

  it("keeps the log message when a field holds an error", () => {
    const { logger, lines } = record(false);

    logger.error({ err: new Error("inner") }, "outer");

    expect(lines).toEqual([
      expect.objectContaining({
        msg: "outer",
        err: expect.objectContaining({ message: "inner" }) as unknown,
      }),
    ]);
  });

  it.each([
    { debug: false, want: ["info", "warn", "error"] },
    { debug: true, want: ["debug", "info", "warn", "error"] },
  ])("writes the levels $want when debug is $debug", ({ debug, want }) => {
    const { logger, lines } = record(debug);

    logger.debug({}, "m");
    logger.info({}, "m");
    logger.warn({}, "m");
    logger.error({}, "m");

    expect(lines.map((line) => (line as { level: string }).level)).toEqual(
      want,
    );
  });

  it("writes human-readable lines when debug is on", () => {
    let written = "";
    const logger = createLogger(
      { debug: true, destination: { write: (text) => (written += text) } },
      { nowMs: () => 1_700_000_000_250, monotonicMs: () => 0 },
    );

    logger.child({ tag: "t" }).debug({ address: "[::]:9443" }, "listening");
    logger.warn({ reason: "a b" }, "client refused");

    expect(written).toBe(
      '22:13:20.250 DEBUG listening tag=t address=[::]:9443\n22:13:20.250 WARN  client refused reason="a b"\n',
    );
  });

  it.each([
    {
      debug: false,
      time: { time: "2023-11-14T22:13:20.250Z", ts: 1_700_000_000.25 },
    },
    { debug: true, time: { time: "22:13:20.250" } },
  ])(
    "merges parent loggers' fields, with the child's value taking precedence, when debug is $debug",
    ({ debug, time }) => {
      const { logger, lines } = record(debug);
      const child = logger.child({ tag: "t", step: "a" });

      child.child({ step: "b", digest: "d" }).warn({ digest: "e" }, "m");
      child.error({}, "m");
      logger.info({}, "m");

      expect(lines).toEqual([
        { level: "warn", ...time, tag: "t", step: "b", digest: "e", msg: "m" },
        { level: "error", ...time, tag: "t", step: "a", msg: "m" },
        { level: "info", ...time, msg: "m" },
      ]);
    },
  );

  it("does not evaluate the fields of a disabled debug line", () => {
    const { logger } = record(false);
    const fields = {
      get costly(): string {
        throw new Error("looked at");
      },
    };

    const child = logger.child(() => ({ ...fields })).child({ tag: "t" });

    expect(() => logger.debug(fields, "m")).not.toThrow();
    expect(() => child.debug({}, "m")).not.toThrow();
    expect(() => logger.info(fields, "m")).toThrow("looked at");
    expect(() => child.info({}, "m")).toThrow("looked at");
  });

  it("serializes the type and message of an error", () => {
    const { logger, lines } = record(false);

    logger.error({ err: new TypeError("boom") }, "internal error");

    expect(lines).toMatchObject([
      { err: { type: "TypeError", message: "boom" } },
    ]);
  });
});
