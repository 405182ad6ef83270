import { describe, expect, it } from "vitest";

import {
  runSecretsOf,
  SERVER_LIMITS,
} from "../../../src/function/secrets/request-secrets.js";
import { requestBytes } from "../fixtures.js";

const LINE = "logging in with hunter2-password";
const secretOf = (stringData) => ({
  kind: "Secret",
  stringData: { password: "hunter2-password", ...stringData },
});
const secretsIn = (spec) =>
  runSecretsOf(
    requestBytes({ observed: { composite: { resource: { spec } } } }),
    SERVER_LIMITS,
  );

describe("the search for secrets", () => {
  it("counts the characters of duplicate encodings", () => {
    const inJson = (text) => JSON.stringify([JSON.stringify([text])]);
    const asKey = (text) => `client-key-data: ${btoa(text)}`;
    const setting = (count) => `sig=${"%41".repeat(count)}`;
    const withCopies = (text) =>
      secretsIn(
        secretOf({ a: text, b: `${text} `, c: `${text}  `, d: `${text}   ` }),
      );
    const nested = inJson(asKey(inJson(asKey(inJson(setting(12_000))))));

    expect(withCopies(nested).redact(LINE)).toBe("(withheld)");
    expect(withCopies(setting(21_000)).redact(LINE)).toBe(
      "logging in with (redacted)",
    );
  });

  it("counts the values of a Secret in JSON text", () => {
    const withValues = (count) =>
      secretsIn({
        text: JSON.stringify(secretOf({ a: Array(count).fill(1) })),
      });

    expect(withValues(30_000).redact(LINE)).toBe("(withheld)");
    expect(withValues(1_000).redact(LINE)).toBe("logging in with (redacted)");
  });

  it("still redacts after its index is dropped", () => {
    const secrets = secretsIn(secretOf({}));
    secrets.redact(LINE);

    secrets.dropIndex();

    expect(secrets.redact(LINE)).toBe("logging in with (redacted)");
  });
});
