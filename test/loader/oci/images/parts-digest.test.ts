import { describe, expect, it } from "vitest";
import { partsDigest } from "../../../../src/loader/oci/images/parts-digest.js";

describe("loader/oci/images/parts-digest", () => {
  it("returns an opaque key that depends on the inputs, their boundaries and their order", () => {
    const key = partsDigest(["ghcr.io", "planted"]);

    expect(partsDigest(["ghcr.io", "planted"])).toBe(key);
    const others = [
      ["ghcr.iop", "lanted"],
      ["ghcr.io", "planted", ""],
      ["ghcr.io7:planted"],
      ["planted", "ghcr.io"],
    ].map((parts) => partsDigest(parts));
    expect(new Set([key, ...others]).size).toBe(5);
    expect(key).not.toMatch(/ghcr|planted/u);
  });

  it("hashes a string and its UTF-8 bytes identically", () => {
    expect(partsDigest([Buffer.from("ä")])).toBe(partsDigest(["ä"]));
  });
});
