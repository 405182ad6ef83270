import { describe, expect, it } from "vitest";
import type { Credential } from "../../../../src/loader/oci/credentials/credential.js";
import { identityOf } from "../../../../src/loader/oci/credentials/identity.js";

const basic = (username: string, password: string): Credential => ({
  kind: "basic",
  username,
  password,
});

describe("loader/oci/credentials/identity", () => {
  it('returns "anonymous" without a credential', () => {
    expect(identityOf(null)).toBe("anonymous");
  });

  it("returns the same opaque hash for equal credentials", () => {
    const identity = identityOf(basic("user", "hunter2"));

    expect(identity).toBe(identityOf(basic("user", "hunter2")));
    expect(identity).toMatch(/^[0-9a-f]{64}$/u);
  });

  it("distinguishes credentials by kind, field values and field boundaries", () => {
    const credentials: Credential[] = [
      basic("a", "bc"),
      basic("ab", "c"),
      basic("a", "1:bc"),
      basic("a1:b", "c"),
      basic("bc", "a"),
      basic("a", ""),
      { kind: "identity-token", token: "a" },
      { kind: "registry-token", token: "a" },
      { kind: "registry-token", token: "b" },
    ];

    const identities = new Set(credentials.map(identityOf));

    expect(identities.size).toBe(credentials.length);
  });
});
