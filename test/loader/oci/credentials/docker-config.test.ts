import { describe, expect, it } from "vitest";
import {
  type DockerConfig,
  parseDockerConfig,
  parseLegacyDockerConfig,
} from "../../../../src/loader/oci/credentials/docker-config.js";
import { createIsPlainHttp } from "../../../../src/loader/reference/registry-scheme.js";
import { INVALID_TOKEN, NO_COLON } from "../auth/messages.js";

const AUTH = btoa("u:hunter2");
const U_P = { kind: "basic", username: "u", password: "hunter2" };
const MIB = 1024 * 1024;
const isPlainHttp = createIsPlainHttp({
  insecureHosts: [],
  registryCas: new Map(),
});

describe("loader/oci/credentials/docker-config", () => {
  it.each([
    { name: "auth", entry: { auth: AUTH }, want: U_P },
    {
      name: "username and password",
      entry: { username: "u", password: "hunter2", email: "a@b.c" },
      want: U_P,
    },
    {
      name: "auth in preference to username and password",
      entry: { auth: AUTH, username: "x", password: "hunter2-y" },
      want: U_P,
    },
    {
      name: "username and password when auth is empty",
      entry: { auth: "", username: "u", password: "hunter2" },
      want: U_P,
    },
    {
      name: "identitytoken",
      entry: { identitytoken: "hunter2" },
      want: { kind: "identity-token", token: "hunter2" },
    },
    {
      name: "identitytoken in preference to the placeholder user <token>",
      entry: { auth: base64("<token>:"), identitytoken: "hunter2" },
      want: { kind: "identity-token", token: "hunter2" },
    },
    {
      name: "identitytoken in preference to Azure's placeholder user",
      entry: {
        auth: base64("00000000-0000-0000-0000-000000000000:"),
        identitytoken: "hunter2",
      },
      want: { kind: "identity-token", token: "hunter2" },
    },
    {
      name: "registrytoken in preference to all other fields",
      entry: {
        auth: AUTH,
        identitytoken: "hunter2-i",
        registrytoken: "hunter2-r",
      },
      want: { kind: "registry-token", token: "hunter2-r" },
    },
  ])("reads $name", ({ entry, want }) => {
    const { auths } = read({ auths: { "ghcr.io": entry } });

    expect(auths).toMatchObject([
      { key: { text: "ghcr.io" }, kind: "credential", credential: want },
    ]);
  });

  it.each([
    { name: "no fields", entry: {} },
    { name: "the value null", entry: null },
    { name: "only an email address", entry: { email: "a@b.c" } },
    { name: "empty fields", entry: { auth: "", password: "" } },
    { name: "null fields", entry: { auth: null } },
  ])("treats an entry with $name as empty", ({ entry }) => {
    expect(read({ auths: { "a.io": entry } }).auths).toMatchObject([
      { kind: "empty" },
    ]);
  });

  it.each([
    {
      name: "a string instead of an object",
      entry: "hunter2",
      want: "expected a JSON object",
    },
    {
      name: "an array instead of an object",
      entry: ["hunter2"],
      want: "expected a JSON object",
    },
    {
      name: "a numeric auth",
      entry: { auth: 5 },
      want: "auth is not a string",
    },
    {
      name: "an auth that is not base64",
      entry: { auth: "hunter2!" },
      want: "auth is not base64",
    },
    {
      name: "an auth without a colon",
      entry: { auth: base64("hunter2") },
      want: NO_COLON,
    },
    {
      name: "an invalid auth next to a valid username and password",
      entry: { auth: "!", username: "u", password: "hunter2" },
      want: "auth is not base64",
    },
    {
      name: "a username without a password",
      entry: { username: "hunter2" },
      want: "it has a username, but no password",
    },
    {
      name: "a password without a username",
      entry: { password: "hunter2" },
      want: "it has a password, but no username",
    },
    {
      name: "a token with a line break",
      entry: { registrytoken: "hunter2\n" },
      want: INVALID_TOKEN,
    },
    {
      name: "an invalid token next to a valid auth",
      entry: { auth: AUTH, identitytoken: ["hunter2"] },
      want: "identitytoken is not a string",
    },
  ])("$name invalidates only its own entry", ({ entry, want }) => {
    const { auths } = read({
      auths: { "a.io": entry, "ghcr.io": { auth: AUTH } },
    });

    expect(auths).toEqual([
      expect.objectContaining({ kind: "problem", problem: want }),
      expect.objectContaining({ kind: "credential", credential: U_P }),
    ]);
  });

  it("sorts entries without a secret last, and drops invalid keys", () => {
    const { auths } = read({
      auths: {
        "https://a.io": {},
        "https://user:hunter2@b.io": { auth: AUTH },
        "a.io": { auth: AUTH },
        "b.io": { auth: AUTH },
        __proto__: null,
      },
    });

    expect(auths.map(({ key, kind }) => [key.text, kind])).toEqual([
      ["a.io", "credential"],
      ["b.io", "credential"],
      ["a.io", "empty"],
    ]);
  });

  it("parses credHelpers, where an invalid value affects only its own entry", () => {
    const { credHelpers, credsStore } = read({
      credsStore: "desktop",
      credHelpers: { "a.io": "ecr-login", "b.io": 5, "c.io": "", "?": "x" },
    });

    expect(credsStore).toBe("desktop");
    expect(
      credHelpers.map(({ key, name }) => [
        key.text,
        name.kind === "ok" ? name.value : name,
      ]),
    ).toEqual([
      ["a.io", "ecr-login"],
      [
        "b.io",
        { kind: "error", message: "the helper for b.io is not a string" },
      ],
      ["c.io", ""],
    ]);
  });

  it.each([
    { name: "no fields", config: {} },
    {
      name: "null and empty fields",
      config: { auths: null, credHelpers: null, credsStore: null },
    },
    { name: "an empty credsStore", config: { credsStore: "", auths: {} } },
  ])("reads a config with $name", ({ config }) => {
    expect(read(config)).toEqual({
      auths: [],
      credHelpers: [],
      credsStore: null,
    });
  });

  it("ignores a byte order mark and unrelated fields", () => {
    const text = `\ufeff{"proxies": [], "auths": {"a.io": {"auth": "${AUTH}"}}}`;

    expect(parseDockerConfig(Buffer.from(text), isPlainHttp)).toMatchObject({
      kind: "ok",
    });
  });

  const utf16WithBom = Buffer.from(
    `\uFEFF{"auths": {"ghcr.io": {"auth": "${AUTH}"}}}`,
    "utf16le",
  );
  it.each([
    { name: "UTF-16", text: utf16WithBom },
    { name: "UTF-16, big-endian", text: Buffer.from(utf16WithBom).swap16() },
  ])("reads $name with a byte order mark", ({ text }) => {
    expect(parseDockerConfig(text, isPlainHttp)).toMatchObject({
      kind: "ok",
      value: { auths: [{ kind: "credential", credential: U_P }] },
    });
  });

  it.each([
    { name: "invalid JSON", text: 'hunter2 {"auths', want: "it is not JSON" },
    { name: "an empty file", text: "", want: "it is not JSON" },
    {
      name: "invalid UTF-8",
      text: Uint8Array.of(0xff),
      want: "it is not UTF-8",
    },
    {
      name: "truncated UTF-16",
      text: utf16WithBom.subarray(0, -1),
      want: "it is not UTF-8",
    },
    { name: "a JSON array", text: "[]", want: "expected a JSON object" },
    { name: "null", text: "null", want: "expected a JSON object" },
    {
      name: "a JSON string",
      text: '"hunter2"',
      want: "expected a JSON object",
    },
    {
      name: "auths as an array",
      text: '{"auths": ["hunter2"]}',
      want: "auths: expected a JSON object",
    },
    {
      name: "credHelpers as a string",
      text: '{"credHelpers": "hunter2"}',
      want: "credHelpers: expected a JSON object",
    },
    {
      name: "a credsStore that is a number",
      text: '{"credsStore": 5}',
      want: "credsStore is not a string",
    },
    {
      name: "more than 1 MiB",
      text: "{}".padEnd(MIB + 1),
      want: `it has ${MIB + 1} bytes, expected at most ${MIB}`,
    },
    {
      name: "more than 1024 entries",
      text: JSON.stringify({ auths: entries(1025) }),
      want: "auths: 1025 entries, expected at most 1024",
    },
    {
      name: "more than 1024 helpers",
      text: JSON.stringify({ credHelpers: entries(1025) }),
      want: "credHelpers: 1025 entries, expected at most 1024",
    },
  ])("refuses $name without quoting it", ({ text, want }) => {
    expect(parseDockerConfig(Buffer.from(text), isPlainHttp)).toEqual({
      kind: "error",
      message: want,
    });
  });

  it("accepts exactly 1 MiB and 1024 entries", () => {
    const text = JSON.stringify({ auths: entries(1024) }).padEnd(MIB);

    const parsed = parseDockerConfig(Buffer.from(text), isPlainHttp);

    expect(parsed.kind === "ok" && parsed.value.auths).toHaveLength(1024);
  });

  it("parses a .dockercfg as the auths object", () => {
    const text = JSON.stringify({
      "https://index.docker.io/v1/": { auth: AUTH, email: "a@b.c" },
      credsStore: "desktop",
    });

    const parsed = parseLegacyDockerConfig(Buffer.from(text), isPlainHttp);

    expect(parsed).toMatchObject({
      kind: "ok",
      value: { credHelpers: [], credsStore: null },
    });
    expect(parsed.kind === "ok" && parsed.value.auths[0]).toMatchObject({
      key: { host: "index.docker.io" },
      credential: U_P,
    });
  });

  it.each([
    { name: "invalid JSON", text: "hunter2", want: "it is not JSON" },
    {
      name: "too many entries",
      text: JSON.stringify(entries(1025)),
      want: "1025 entries, expected at most 1024",
    },
  ])("refuses a .dockercfg with $name", ({ text, want }) => {
    const parsed = parseLegacyDockerConfig(Buffer.from(text), isPlainHttp);

    expect(parsed).toEqual({
      kind: "error",
      message: expect.stringContaining(want) as string,
    });
  });
});

function read(config: object): DockerConfig {
  const parsed = parseDockerConfig(
    Buffer.from(JSON.stringify(config)),
    isPlainHttp,
  );
  if (parsed.kind === "error") throw new Error(parsed.message);
  return parsed.value;
}

function entries(count: number): Record<string, object> {
  return Object.fromEntries(
    Array.from({ length: count }, (_, i) => [`r${i}.io`, {}]),
  );
}

function base64(text: string): string {
  return Buffer.from(text).toString("base64");
}
