import { describe, expect, it } from "vitest";
import {
  basicCredential,
  parseBasicAuth,
  tokenCredential,
} from "../../../../src/loader/oci/auth/basic-auth.js";
import { CONTROL_IN_PASSWORD, NO_COLON } from "./messages.js";

const base64 = (text: string | Uint8Array): string =>
  Buffer.from(text).toString("base64");

describe("loader/oci/auth/basic-auth", () => {
  it.each([
    { name: "with padding", auth: "dTpwOnc=", password: "p:w" },
    { name: "without padding", auth: "dTpwOnc", password: "p:w" },
    { name: "with a line break at the end", auth: "dTpw\n", password: "p" },
    {
      name: "with embedded whitespace",
      auth: " dTp\r\n\tw Onc=\n",
      password: "p:w",
    },
    {
      name: "in the standard alphabet",
      auth: base64("u:>>>???"),
      password: ">>>???",
    },
    {
      name: "in the URL-safe alphabet",
      auth: Buffer.from("u:>>>???").toString("base64url"),
      password: ">>>???",
    },
    { name: "with no password", auth: base64("u:"), password: "" },
    {
      name: "with non-ASCII characters",
      auth: base64("u:pä€"),
      password: "pä€",
    },
    {
      name: "with a multi-line key file",
      auth: base64('u:{\r\n\t"a": "b:c"\r\n}\r\n'),
      password: '{\r\n\t"a": "b:c"\r\n}\r\n',
    },
  ])("parses auth $name", ({ auth, password }) => {
    expect(parseBasicAuth(auth)).toEqual({
      kind: "ok",
      value: { kind: "basic", username: "u", password },
    });
  });

  it.each([
    {
      name: "non-base64 characters",
      auth: "dTpw!Onc",
      want: "auth is not base64",
    },
    { name: "padding inside", auth: "dT=pw", want: "auth is not base64" },
    {
      name: "a megabyte of padding inside",
      auth: `${"=".repeat(1_000_000)}!`,
      want: "auth is not base64",
    },
    { name: "too much padding", auth: "dTpw===", want: "auth is not base64" },
    {
      name: "an impossible base64 length",
      auth: "dTpwO",
      want: "auth is not base64",
    },
    {
      name: "no colon",
      auth: base64("hunter2"),
      want: NO_COLON,
    },
    {
      name: "only whitespace",
      auth: " \n",
      want: NO_COLON,
    },
    { name: "no user", auth: base64(":p"), want: "the user name is empty" },
    {
      name: "invalid UTF-8",
      auth: base64(Uint8Array.of(0x75, 0x3a, 0xff)),
      want: "auth is not base64 of UTF-8 text",
    },
    {
      name: "a line break in the password",
      auth: base64("u:p\n"),
      want: CONTROL_IN_PASSWORD,
    },
  ])("refuses auth with $name, without quoting it", ({ auth, want }) => {
    expect(parseBasicAuth(auth)).toEqual({ kind: "error", message: want });
  });

  it.each([
    {
      name: "a colon in the user name",
      username: "u:x",
      password: "p",
      want: "the user name has a colon",
    },
    {
      name: "a line break in the user name",
      username: "u\n",
      password: "p",
      want: "the user name has a control character, maybe a line break",
    },
    {
      name: "a single-line password that ends in line breaks",
      username: "u",
      password: "p\r\n\n",
      want: CONTROL_IN_PASSWORD,
    },
    {
      name: "more than 65536 characters",
      username: "u",
      password: "p".repeat(65_536),
      want: "user name and password have more than 65536 characters",
    },
  ])("refuses Basic credentials with $name", ({ username, password, want }) => {
    expect(basicCredential(username, password)).toEqual({
      kind: "error",
      message: want,
    });
  });

  it("accepts Basic credentials of exactly 65536 characters", () => {
    expect(basicCredential("u", "p".repeat(65_535)).kind).toBe("ok");
  });

  it.each([
    { name: "a line break", token: "a\r\nx-evil: 1" },
    { name: "a space", token: "a b" },
    { name: "a non-ASCII character", token: "aä" },
    { name: "no characters", token: "" },
    { name: "more than 65536 characters", token: "a".repeat(65_537) },
  ])("refuses a token with $name", ({ token }) => {
    const parsed = tokenCredential("registry-token", token);

    expect(parsed).toEqual({
      kind: "error",
      message: expect.stringMatching(/^the token has /u) as string,
    });
  });

  it("accepts a token of visible ASCII characters", () => {
    expect(tokenCredential("identity-token", "ey.J-_~+/=!")).toEqual({
      kind: "ok",
      value: { kind: "identity-token", token: "ey.J-_~+/=!" },
    });
  });
});
