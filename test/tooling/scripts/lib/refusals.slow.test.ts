import { describe, expect, it } from "vitest";

import {
  findRefusals,
  withSwitches,
} from "../../../../scripts/lib/refusals.js";

const SOURCE = `export function check(size) {
  if (size === null) return "none";
  if (size < 0 || Number.isNaN(size)) {
    throw new Error("invalid");
  }
  if (size < 10) return "ok";
  const message = "too large";
  throw new Error(message);
}`;

const urlOf = (code) => `data:text/javascript;base64,${btoa(code)}`;

describe("scripts/lib/refusals", () => {
  const refusals = findRefusals("a.ts", SOURCE);

  it("finds the conditions that lead to a throw", () => {
    expect(refusals.map(({ id }) => id)).toEqual(["a.ts:3", "a.ts:6"]);
  });

  it.each([
    ["a.ts:3", -1, 10, "too large"],
    ["a.ts:6", 10, -1, "invalid"],
  ])("disables only %s", async (id, accepted, refused, message) => {
    const switches = urlOf(`export const isEnabled = (id) => id !== "${id}";`);

    const { check } = await import(
      urlOf(withSwitches(SOURCE, refusals, switches))
    );

    expect(check(accepted)).toBe("ok");
    expect(() => check(refused)).toThrow(message);
  });
});
