import { afterEach, beforeEach, describe, expect, it, vi } from "vitest";

import { createRefusalLog } from "../../../src/function/tls/tls-refusal.js";
import { recordingLogger, type LogLine } from "../fixtures.js";

describe("function/tls/tls-refusal", () => {
  let lines: LogLine[];
  let logRefusal: ReturnType<typeof createRefusalLog>;
  beforeEach(() => {
    vi.useFakeTimers({ toFake: ["setTimeout"] });
    const recording = recordingLogger();
    lines = recording.lines;
    logRefusal = createRefusalLog(recording.logger);
  });
  afterEach(() => vi.useRealTimers());

  const line = (peer: string, reason: string, connections: number) => ({
    level: "warn",
    message: "client refused",
    fields: { peer, reason, connections },
  });

  it("logs each reason immediately, then once a minute with a count", () => {
    for (let i = 0; i < 500; i++) logRefusal(`10.0.0.${i % 250}`, "expired");
    logRefusal("10.0.1.1", "no certificate");
    expect(lines).toEqual([
      line("10.0.0.0", "expired", 1),
      line("10.0.1.1", "no certificate", 1),
    ]);

    vi.advanceTimersByTime(59_999);
    expect(lines).toHaveLength(2);
    vi.advanceTimersByTime(1);
    expect(lines.slice(2)).toEqual([line("10.0.0.249", "expired", 499)]);

    logRefusal("10.0.0.7", "expired");
    vi.advanceTimersByTime(60_000);
    expect(lines.slice(3)).toEqual([line("10.0.0.7", "expired", 1)]);
  });

  it("logs nothing while idle, and logs the next refusal immediately", () => {
    logRefusal(undefined, "expired");
    vi.advanceTimersByTime(600_000);
    expect(lines).toEqual([line("unknown", "expired", 1)]);

    logRefusal("10.0.0.1", "expired");

    expect(lines).toHaveLength(2);
  });
});
