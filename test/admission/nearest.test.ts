import { describe, expect, it } from "vitest";
import { nearestName } from "../../src/admission/nearest.js";

const NAMES = ["timeout", "memory", "concurrency", "url"];

describe("admission/nearest", () => {
  it.each([
    { name: "timout", want: "timeout", reason: "a missing letter" },
    { name: "timeoutt", want: "timeout", reason: "an extra letter" },
    { name: "nemory", want: "memory", reason: "a letter replaced" },
    { name: "meomry", want: "memory", reason: "two letters swapped" },
    { name: "Concurrency", want: "concurrency", reason: "different case" },
    { name: "uri", want: "url", reason: "one of three letters differs" },
  ])("suggests $want for $name ($reason)", ({ name, want }) => {
    expect(nearestName(name, NAMES)).toBe(want);
  });

  it.each([
    { name: "xyz", reason: "nothing in common" },
    { name: "mem", reason: "half the letters" },
    { name: "", reason: "an empty name" },
    {
      name: `timeout${"t".repeat(60)}`,
      reason: "too long to compare",
    },
  ])("suggests nothing for $name ($reason)", ({ name }) => {
    expect(nearestName(name, NAMES)).toBeUndefined();
  });

  it("prefers the closer of two candidates", () => {
    expect(
      nearestName("manifestURI", [
        "manifestDigest",
        "manifestURLs",
        "manifestURL",
      ]),
    ).toBe("manifestURL");
  });
});
