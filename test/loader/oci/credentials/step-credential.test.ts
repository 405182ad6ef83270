import { describe, expect, it } from "vitest";
import type { Credential } from "../../../../src/loader/oci/credentials/credential.js";
import { readStepCredential } from "../../../../src/loader/oci/credentials/step-credential.js";
import { createIsPlainHttp } from "../../../../src/loader/reference/registry-scheme.js";
import type { Parsed } from "../../../../src/common/ports.js";
import { CONTROL_IN_PASSWORD } from "../auth/messages.js";

const AUTH = btoa("u:hunter2");
const U_P = { kind: "basic", username: "u", password: "hunter2" };
const HELPER_REFUSED =
  'the step credential "regcred" names a credential helper for ghcr.io, which is not run for a step: expected the secret itself in auths';
const isPlainHttp = createIsPlainHttp({
  insecureHosts: [],
  registryCas: new Map(),
});

const NOT_UTF8 =
  'the step credential "regcred": username or password is not UTF-8';

describe("loader/oci/credentials/step-credential", () => {
  it.each([
    {
      name: ".dockerconfigjson",
      data: { ".dockerconfigjson": { auths: { "ghcr.io": { auth: AUTH } } } },
    },
    {
      name: ".dockercfg",
      data: { ".dockercfg": { "https://ghcr.io/v1/": { auth: AUTH } } },
    },
    {
      name: "username and password",
      data: { username: "u", password: "hunter2" },
    },
    {
      name: "username and password in UTF-16",
      data: {
        username: Buffer.from("\uFEFFu", "utf16le"),
        password: Buffer.from("\uFEFFhunter2", "utf16le"),
      },
    },
    {
      name: ".dockerconfigjson in preference to other keys",
      data: {
        username: "x",
        password: "hunter2-y",
        ".dockercfg": { "ghcr.io": { auth: btoa("x:hunter2-y") } },
        ".dockerconfigjson": { auths: { "ghcr.io": { auth: AUTH } } },
      },
    },
    {
      name: ".dockercfg in preference to username and password",
      data: {
        username: "x",
        password: "hunter2-y",
        ".dockercfg": { "ghcr.io": { auth: AUTH } },
      },
    },
    {
      name: "the organization's entry in preference to the registry's",
      data: {
        ".dockerconfigjson": {
          auths: {
            "ghcr.io": { auth: btoa("x:hunter2-y") },
            "ghcr.io/org-a": { auth: AUTH },
          },
        },
      },
    },
    {
      name: "an entry with a secret despite credsStore",
      data: {
        ".dockerconfigjson": {
          auths: { "ghcr.io": { auth: AUTH } },
          credsStore: "desktop",
        },
      },
    },
    {
      name: "an entry despite a helper for another registry",
      data: {
        ".dockerconfigjson": {
          auths: { "ghcr.io": { auth: AUTH } },
          credHelpers: { "a.io": "ecr-login" },
        },
      },
    },
    {
      name: "an entry whose registry disables helpers",
      data: {
        ".dockerconfigjson": {
          auths: { "ghcr.io": { auth: AUTH } },
          credHelpers: { "ghcr.io": "" },
        },
      },
    },
    {
      name: "the entry with a secret among equivalent keys",
      data: {
        ".dockerconfigjson": {
          auths: { "https://ghcr.io": {}, "ghcr.io": { auth: AUTH } },
        },
      },
    },
  ])("reads $name", ({ data }) => {
    expect(read(data)).toEqual({ kind: "ok", value: U_P });
  });

  it("treats an entry without a secret as anonymous", () => {
    const data = { ".dockerconfigjson": { auths: { "ghcr.io": {} } } };

    expect(read(data)).toEqual({ kind: "ok", value: null });
  });

  it.each([
    {
      name: "a credential for another registry",
      data: { ".dockerconfigjson": { auths: { "a.io": { auth: AUTH } } } },
      want: 'the step credential "regcred" has no entry for ghcr.io (it has: a.io)',
    },
    {
      name: "a credential for another organization",
      data: {
        ".dockerconfigjson": { auths: { "ghcr.io/org-b": { auth: AUTH } } },
      },
      want: 'the step credential "regcred" has no entry for ghcr.io (it has: ghcr.io/org-b)',
    },
    {
      name: "a config without a matching entry, listing at most five keys",
      data: {
        ".dockercfg": Object.fromEntries(
          Array.from({ length: 7 }, (_, i) => [`r${i}.io`, { auth: AUTH }]),
        ),
      },
      want: 'the step credential "regcred" has no entry for ghcr.io (it has: r0.io, r1.io, r2.io, r3.io, r4.io and 2 more)',
    },
    {
      name: "a key with user info, without revealing it",
      data: {
        ".dockerconfigjson": {
          auths: { "https://u:hunter2@ghcr.io": { auth: AUTH } },
        },
      },
      want: 'the step credential "regcred" has no entry for ghcr.io (it has: none)',
    },
    {
      name: "an invalid entry",
      data: { ".dockerconfigjson": { auths: { "ghcr.io": { auth: "!" } } } },
      want: 'the step credential "regcred": the entry for ghcr.io cannot be used: auth is not base64',
    },
    {
      name: "a helper for the registry",
      data: {
        ".dockerconfigjson": {
          auths: { "ghcr.io": { auth: AUTH } },
          credHelpers: { "ghcr.io": "evil" },
        },
      },
      want: HELPER_REFUSED,
    },
    {
      name: "a helper whose name is a number",
      data: { ".dockerconfigjson": { credHelpers: { "ghcr.io": 5 } } },
      want: HELPER_REFUSED,
    },
    {
      name: "an empty entry whose secret is in credsStore",
      data: {
        ".dockerconfigjson": {
          auths: { "ghcr.io": {} },
          credsStore: "desktop",
        },
      },
      want: HELPER_REFUSED,
    },
    {
      name: "a config with only credsStore",
      data: { ".dockerconfigjson": { credsStore: "desktop" } },
      want: HELPER_REFUSED,
    },
    {
      name: "an invalid .dockerconfigjson, even if other keys are valid",
      data: {
        ".dockerconfigjson": "hunter2",
        username: "u",
        password: "hunter2",
      },
      want: 'the step credential "regcred": .dockerconfigjson: it is not JSON',
    },
    {
      name: "an invalid .dockercfg",
      data: { ".dockercfg": "hunter2" },
      want: 'the step credential "regcred": .dockercfg: it is not JSON',
    },
    ...["username", "password", "token"].map((key) => ({
      name: `a Secret with only the key ${key}`,
      data: { [key]: "hunter2" },
      want: 'the step credential "regcred" has no supported key, expected .dockerconfigjson, .dockercfg, or username and password',
    })),
    {
      name: "a password with a trailing line break",
      data: { username: "u", password: "hunter2\n" },
      want: `the step credential "regcred": ${CONTROL_IN_PASSWORD}`,
    },
    {
      name: "a password that is not UTF-8",
      data: { username: "u", password: Uint8Array.of(0xff) },
      want: NOT_UTF8,
    },
    {
      name: "a username that is not UTF-8",
      data: { username: Uint8Array.of(0xff), password: "hunter2" },
      want: NOT_UTF8,
    },
  ])("refuses $name", ({ data, want }) => {
    expect(read(data)).toEqual({ kind: "error", message: want });
  });

  it("escapes the credential's name and the hosts it lists", () => {
    const data = new Map([
      [".dockercfg", Buffer.from(`{"a.io/\\u202ex": {"auth": "${AUTH}"}}`)],
    ]);

    const parsed = readStepCredential(
      { name: 'a"\n', data },
      "ghcr.io",
      "org-a/x",
      isPlainHttp,
    );

    expect(parsed).toEqual({
      kind: "error",
      message:
        'the step credential "a\\"\\u000a" has no entry for ghcr.io (it has: a.io/\\u202ex)',
    });
  });
});

/** Reads the credential `regcred` for ghcr.io/org-a/x. Object values are serialized as JSON. */
function read(
  data: Readonly<Record<string, string | object>>,
): Parsed<Credential | null> {
  const bytes = Object.entries(data).map(
    ([key, value]) =>
      [
        key,
        value instanceof Uint8Array
          ? value
          : Buffer.from(
              typeof value === "string" ? value : JSON.stringify(value),
            ),
      ] as const,
  );
  return readStepCredential(
    { name: "regcred", data: new Map(bytes) },
    "ghcr.io",
    "org-a/x",
    isPlainHttp,
  );
}
