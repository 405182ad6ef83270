import type { JsonObject } from "@bufbuild/protobuf";
import * as fc from "fast-check";
import { describe, expect, it } from "vitest";

import {
  REDACTED_MARKER,
  REDACTED_MARKER_BASE64,
} from "../../../src/function/recording/index.js";
import { redactSecrets } from "../../../src/function/recording/redact.js";
import { PUBLIC_DETAIL_KEYS } from "../../../src/function/secrets/public-details.js";
import { textOf } from "../../support/committed-files.js";

const base64 = (text: string) => Buffer.from(text).toString("base64");
const encoded = (values: Record<string, string>) =>
  Object.fromEntries(
    Object.entries(values).map(([key, text]) => [key, base64(text)]),
  );
const details = (values: Record<string, string>) => ({
  desired: { composite: { connectionDetails: encoded(values) } },
});

/** Returns `copy` as it is recorded in a request that has these secrets. */
function redact(copy: string, secrets: JsonObject): unknown {
  const request = { ...structuredClone(secrets), context: { copy } };
  redactSecrets(request);
  return request.context.copy;
}

describe("redaction of non-secret connection details", () => {
  const bucket = {
    id: "team-a-logs",
    region: "eu-west-1",
    arn: "arn:aws:s3:::team-a-logs",
  };

  it("redacts the connection details, but keeps copies of their values in the XR", () => {
    const xr = {
      metadata: { name: "team-a-logs" },
      spec: { region: "eu-west-1" },
      status: { arn: bucket.arn },
    };
    const composite = {
      resource: structuredClone(xr),
      connectionDetails: encoded(bucket),
    };

    const paths = redactSecrets({ observed: { composite } });

    expect(paths).toEqual(["observed.composite.connectionDetails"]);
    expect(composite).toEqual({
      resource: xr,
      connectionDetails: {
        id: REDACTED_MARKER_BASE64,
        region: REDACTED_MARKER_BASE64,
        arn: REDACTED_MARKER_BASE64,
      },
    });
  });

  it.each([
    [
      "a username",
      "postgres",
      details({ username: "postgres", password: "hunter2-pass" }),
    ],
    [
      "an Azure username",
      "admin@server",
      details({ userName: "admin@server" }),
    ],
    [
      "a host and port",
      "db.example.org:5432",
      details({ endpoint: "db.example.org:5432" }),
    ],
    [
      "a non-secret value in a connection Secret",
      "eu-west-1",
      {
        input: {
          kind: "Secret",
          type: "connection.crossplane.io/v1alpha1",
          data: encoded(bucket),
        },
      },
    ],
  ])("keeps a copy of %s", (_, copy, secrets) => {
    expect(redact(copy, secrets)).toBe(copy);
  });

  const URL = "postgres://app:hunter2-pass@db/app";
  it.each([
    [
      "a step credential",
      "hunter2-id",
      {
        credentials: {
          a: { credentialData: { data: encoded({ id: "hunter2-id" }) } },
        },
      },
    ],
    [
      "a value in an ordinary Secret",
      "hunter2-id",
      { input: { kind: "Secret", data: encoded({ id: "hunter2-id" }) } },
    ],
    ["a URL with userinfo", URL, details({ endpoint: URL })],
    [
      "a password in an endpoint URL",
      "hunter2-pass",
      details({ endpoint: URL }),
    ],
    [
      "a URL with a token as userinfo",
      "https://hunter2@git/a",
      details({ host: "https://hunter2@git/a" }),
    ],
    [
      "a signed URL",
      "https://a/?sig=hunter2",
      details({ endpoint: "https://a/?sig=hunter2" }),
    ],
    [
      "a connection string",
      "Host=a;Key=hunter2",
      details({ address: "Host=a;Key=hunter2" }),
    ],
    [
      "a username that equals the password",
      "hunter2-both",
      details({ username: "hunter2-both", password: "hunter2-both" }),
    ],
    [
      "a value whose key is not listed as non-secret",
      "hunter2-id",
      details({ "attribute.id": "hunter2-id" }),
    ],
  ])("redacts a copy of %s", (_, copy, secrets) => {
    expect(redact(copy, secrets)).toBe(REDACTED_MARKER);
  });

  it("documents every non-secret key in docs/operating.md", () => {
    const page = textOf("docs/operating.md");

    expect(
      [...PUBLIC_DETAIL_KEYS].filter((key) => !page.includes(`\`${key}\``)),
    ).toEqual([]);
  });
});

describe("redaction of a secret's copies", () => {
  const LINES = ["hunter2".repeat(9), "b".repeat(64), "short=="];
  const PEM = ["-----BEGIN KEY-----", ...LINES, "-----END KEY-----"].join("\n");
  const indented = `key: |\n${PEM.replace(/^/gmu, "    ")}\nnext: 1`;
  const JSON_VALUE = JSON.stringify({
    auths: [{ password: "hunter2-leaf", pin: 123456789 }],
  });

  it.each([
    ["when indented", PEM, indented, `key: |\n    ${REDACTED_MARKER}\nnext: 1`],
    [
      "when indented inside JSON",
      PEM,
      JSON.stringify(indented),
      `"key: |\\n    ${REDACTED_MARKER}\\nnext: 1"`,
    ],
    [
      "with CRLF line endings",
      PEM,
      PEM.replaceAll("\n", "\r\n"),
      REDACTED_MARKER,
    ],
    [
      "when only one long line is copied",
      PEM,
      `# ${LINES[0]}`,
      `# ${REDACTED_MARKER}`,
    ],
    [
      "when encoded by Go's QueryEscape",
      "hunter2 !()",
      "a?p=hunter2+%21%28%29&b",
      `a?p=${REDACTED_MARKER}&b`,
    ],
    [
      "when encoded by Go's UserPassword",
      "hunter2$#+",
      "db://app:hunter2$%23+@db",
      `db://app:${REDACTED_MARKER}@db`,
    ],
    [
      "with lower-case escapes",
      "hunter2/ü",
      "p=hunter2%2f%c3%bc;",
      `p=${REDACTED_MARKER};`,
    ],
    [
      "when extracted from a JSON value",
      JSON_VALUE,
      "password=hunter2-leaf 123456789",
      `password=${REDACTED_MARKER} ${REDACTED_MARKER}`,
    ],
    [
      "when extracted from nested JSON",
      JSON.stringify({ inner: JSON_VALUE }),
      "hunter2-leaf",
      REDACTED_MARKER,
    ],
    [
      "in wrapped base64",
      "hunter2-of-some-length",
      `see ${base64("hunter2-of-some-length").replace(/.{16}/u, "$&\n  ")} above`,
      `see ${REDACTED_MARKER_BASE64} above`,
    ],
  ])("redacts a copy %s", (_, password, copy, want) => {
    expect(redact(copy, details({ password }))).toBe(want);
  });

  it("keeps the short structural lines of a multi-line secret", () => {
    const kubeconfig = `apiVersion: v1\nkind: Config\n${PEM}`;
    const template = "apiVersion: v1\nkind: ConfigMap\n-----BEGIN KEY-----";

    expect(redact(template, details({ kubeconfig }))).toBe(template);
  });

  it("keeps ordinary fields that also occur in the last-applied annotation", () => {
    const annotations = {
      "kubectl.kubernetes.io/last-applied-configuration":
        '{"spec":{"region":"eu-central-1"}}',
    };

    expect(redact("eu-central-1", { input: { annotations } })).toBe(
      "eu-central-1",
    );
  });

  it("redacts a Secret that is embedded as JSON text in another field", () => {
    const secret = { kind: "Secret", stringData: { a: "hunter2-inside" } };

    expect(redact(JSON.stringify(secret), {})).not.toContain("hunter2");
  });

  it("redacts a copy with any percent-encoding and line wrapping, without changing the surrounding text", async () => {
    const percent = (text: string) =>
      Buffer.from(text).toString("hex").replace(/../gu, "%$&");
    const character = fc.constantFrom(..."aZ09!$&+/:=?@~ü€😀");
    await fc.assert(
      fc.property(
        fc.array(
          fc.tuple(character, fc.boolean(), fc.constantFrom("", " ", "\n  ")),
          { maxLength: 30 },
        ),
        fc.constantFrom("", "a%20b %F0%9F%98%80 \\n", " "),
        (parts, around) => {
          const password = `hunter2-${parts.map(([one]) => one).join("")}`;
          const written = parts.map(
            ([one, isEncoded, gap]) => gap + (isEncoded ? percent(one) : one),
          );

          expect(
            redact(
              `${around}<hunter2-${written.join("")}>${around}`,
              details({ password }),
            ),
          ).toBe(`${around}<${REDACTED_MARKER}>${around}`);
        },
      ),
    );
  });
});
