import { describe, expect, it } from "vitest";
import { createdDate } from "../../../../src/cli/module/push/reproducible-date.js";

describe("cli/module/push/reproducible-date", () => {
  it.each([
    {
      name: "an unset variable as the Unix epoch",
      env: {},
      want: "1970-01-01T00:00:00.000Z",
    },
    {
      name: "an empty variable as the Unix epoch",
      env: { SOURCE_DATE_EPOCH: "" },
      want: "1970-01-01T00:00:00.000Z",
    },
    {
      name: "zero",
      env: { SOURCE_DATE_EPOCH: "0" },
      want: "1970-01-01T00:00:00.000Z",
    },
    {
      name: "seconds",
      env: { SOURCE_DATE_EPOCH: "1700000000" },
      want: "2023-11-14T22:13:20.000Z",
    },
    {
      name: "leading zeros as decimal",
      env: { SOURCE_DATE_EPOCH: "0000000010" },
      want: "1970-01-01T00:00:10.000Z",
    },
    {
      name: "the last second of the year 9999",
      env: { SOURCE_DATE_EPOCH: "253402300799" },
      want: "9999-12-31T23:59:59.000Z",
    },
  ])("reads $name", ({ env, want }) => {
    const date = createdDate(env);

    expect(date).toEqual({ kind: "ok", value: new Date(want) });
  });

  it.each<{ text: string; shown?: string }>([
    { text: "253402300800" },
    { text: "999999999999999999999" },
    { text: "-1" },
    { text: "+1" },
    { text: "1.5" },
    { text: "1e9" },
    { text: "0x10" },
    { text: " 1" },
    { text: "1\n", shown: "1\\u000a" },
    { text: "\u0661" },
    { text: "2026-02-03" },
    { text: "NaN" },
  ])("refuses SOURCE_DATE_EPOCH=$text", ({ text, shown = text }) => {
    const date = createdDate({ SOURCE_DATE_EPOCH: text });

    expect(date).toEqual({
      kind: "error",
      message: `SOURCE_DATE_EPOCH: expected a Unix timestamp in seconds, from 0 to 253402300799, got "${shown}"`,
    });
  });
});
