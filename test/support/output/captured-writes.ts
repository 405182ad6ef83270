import { Readable } from "node:stream";

import { vi } from "vitest";

import { recordOutput } from "./suite-output.js";

/** The output so far of a command that runs in this process. */
export interface CapturedWrites {
  readonly written: { stdout: string; stderr: string };
  /** Stops capturing. */
  readonly restore: () => void;
}

/** Captures this process's stdout and stderr, and replaces its stdin. */
export function captureWrites(stdin = ""): CapturedWrites {
  const written = { stdout: "", stderr: "" };
  const spies = (["stdout", "stderr"] as const).map((name) =>
    vi.spyOn(process[name], "write").mockImplementation((chunk) => {
      written[name] += String(chunk);
      return true;
    }),
  );
  const input = vi
    .spyOn(process, "stdin", "get")
    .mockReturnValue(Readable.from([Buffer.from(stdin)]) as never);
  return {
    written,
    restore() {
      for (const spy of [...spies, input]) spy.mockRestore();
      for (const text of Object.values(written)) recordOutput("command", text);
    },
  };
}
