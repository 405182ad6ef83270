import { describe, expect, it } from "vitest";

import {
  type LoggedLine,
  moduleLogger,
} from "../../../src/cli/common/guest-log.js";
import type { LogFields } from "../../../src/common/ports.js";

function forwarded(fields: LogFields): LoggedLine[] {
  const lines: LoggedLine[] = [];
  moduleLogger((line) => lines.push(line)).warn(fields, "any message");
  return lines;
}

describe("cli/common/guest-log", () => {
  it.each([
    { name: "a failed call", fields: { code: "run-trap" } },
    { name: "a module's response", fields: { module: "Path a.wasm" } },
  ])("forwards the detail of $name, whatever the message", ({ fields }) => {
    expect(forwarded({ ...fields, detail: "the cause" })).toEqual([
      { level: "warn", message: "the cause", fields: {} },
    ]);
  });

  it.each([
    { name: "a failed call without a detail", fields: { code: "run-trap" } },
    { name: "background work", fields: { digest: "a", detail: "the cause" } },
  ])("ignores a line about $name", ({ fields }) => {
    expect(forwarded(fields)).toEqual([]);
  });
});
