import { describe, expect, it } from "vitest";
import { LoaderError, textWithDetail } from "../../../../src/loader/error.js";
import type { HttpRequest } from "../../../../src/loader/transport/transport.js";
import {
  requestToken,
  type Token,
  type TokenRequest,
} from "../../../../src/loader/oci/auth/token.js";
import { createRequestScope } from "../../../../src/common/request-scope.js";
import { type ScriptedResponse, scriptedSend } from "../scripted-send.js";

const BASIC = {
  kind: "basic",
  username: "hunter2-user",
  password: "hunter2:pässword",
} as const;
const IDENTITY = {
  kind: "identity-token",
  token: "hunter2+identity/token",
} as const;
const NO_CREDENTIAL =
  "ghcr.io: the registry requires authentication, and no credential is configured for it";
const SECRETS = /hunter2|aHVudGVyM/u;
const scope = createRequestScope({ deadlineAtMs: Infinity });

describe("loader/oci/auth/token", () => {
  it("requests an anonymous token with GET", async () => {
    const { requests } = await fetchToken({});

    expect(requests).toEqual([
      {
        method: "GET",
        url: new URL(
          "https://ghcr.io/token?service=s&scope=repository%3Aa%2Fb%3Apull",
        ),
        headers: { accept: "application/json" },
        body: null,
      },
    ]);
  });

  it("sends a user name and password in the Authorization header", async () => {
    const { requests } = await fetchToken({ credential: BASIC });

    const authorization = `Basic ${Buffer.from("hunter2-user:hunter2:pässword").toString("base64")}`;
    expect(requests).toMatchObject([
      { method: "GET", headers: { authorization }, body: null },
    ]);
    expect(requests[0]?.url.href).not.toMatch(SECRETS);
  });

  it("sends an identity token in an OAuth2 POST", async () => {
    const { requests } = await fetchToken({ credential: IDENTITY });

    expect(requests).toMatchObject([
      {
        method: "POST",
        url: new URL("https://ghcr.io/token"),
        headers: {
          accept: "application/json",
          "content-type": "application/x-www-form-urlencoded",
        },
      },
    ]);
    expect(requests[0]?.headers).not.toHaveProperty("authorization");
    expect(formOf(requests[0])).toEqual({
      grant_type: "refresh_token",
      client_id: "function-wasm",
      service: "s",
      scope: "repository:a/b:pull",
      refresh_token: "hunter2+identity/token",
    });
  });

  it.each([
    {
      name: "preserves the realm's query and encodes the added parameters",
      realm: "https://h/token?x=1&y=a b&z",
      service: "s&scope=*#",
      scope: "repository:a/b:pull,push x+y",
      want: "?x=1&y=a%20b&z&service=s%26scope%3D*%23&scope=repository%3Aa%2Fb%3Apull%2Cpush%20x%2By",
    },
    {
      name: "starts a query when the realm's is empty",
      realm: "https://h/token?",
      service: "s",
      scope: "x",
      want: "?service=s&scope=x",
    },
    {
      name: "omits service when the challenge has none",
      realm: "https://h/token",
      service: null,
      scope: "x",
      want: "?scope=x",
    },
    {
      name: "replaces a lone surrogate instead of throwing",
      realm: "https://h/token",
      service: "\ud800é",
      scope: "x",
      want: "?service=%EF%BF%BD%C3%A9&scope=x",
    },
  ])("$name", async ({ realm, service, scope: oauthScope, want }) => {
    const { requests } = await fetchToken({
      realm: new URL(realm),
      service,
      scope: oauthScope,
    });

    expect(requests[0]?.url.search).toBe(want);
  });

  it.each([
    { name: "token", fields: { token: "hunter2" }, want: 54_000 },
    {
      name: "access_token",
      fields: { access_token: "hunter2" },
      want: 54_000,
    },
    {
      name: "both token and access_token, preferring token",
      fields: { token: "hunter2", access_token: "hunter2-other" },
      want: 54_000,
    },
    {
      name: "access_token when token is empty",
      fields: { token: "", access_token: "hunter2" },
      want: 54_000,
    },
    {
      name: "a numeric expires_in",
      fields: { token: "hunter2", expires_in: 300 },
      want: 270_000,
    },
    {
      name: "expires_in as a string",
      fields: { token: "hunter2", expires_in: "300" },
      want: 270_000,
    },
    {
      name: "an expires_in of 0",
      fields: { token: "hunter2", expires_in: 0 },
      want: 54_000,
    },
    {
      name: "a negative expires_in",
      fields: { token: "hunter2", expires_in: -5 },
      want: 54_000,
    },
    {
      name: "a non-numeric expires_in",
      fields: { token: "hunter2", expires_in: "soon" },
      want: 54_000,
    },
    {
      name: "expires_in as an array",
      fields: { token: "hunter2", expires_in: [300] },
      want: 54_000,
    },
    {
      name: "an expires_in just above the one-hour cap",
      fields: { token: "hunter2", expires_in: 4001 },
      want: 3_600_000,
    },
    {
      name: "a huge expires_in",
      fields: { token: "hunter2", expires_in: 1e300 },
      want: 3_600_000,
    },
  ])("parses a token response with $name", async ({ fields, want }) => {
    const { result } = await fetchToken({}, json(fields));

    expect(await result).toEqual({ value: "hunter2", usableForMs: want });
  });

  it("uses the default lifetime when expires_in overflows to Infinity", async () => {
    const { result } = await fetchToken(
      {},
      { status: 200, body: `{"token":"hunter2","expires_in":1e999}` },
    );

    expect(await result).toMatchObject({ usableForMs: 54_000 });
  });

  it("accepts a token of 16 KiB", async () => {
    const { result } = await fetchToken(
      {},
      json({ token: "hunter2".padEnd(16_384, "t") }),
    );

    expect(await result).toMatchObject({
      value: "hunter2".padEnd(16_384, "t"),
    });
  });

  it.each([
    {
      name: "an empty body",
      body: "",
      got: ", got an empty response",
    },
    { name: "truncated JSON", body: `{"token":"hunter2"` },
    { name: "a JSON string instead of an object", body: `"token"` },
    { name: "null", body: "null" },
    { name: "no token", body: `{"tokens":"hunter2"}` },
    { name: "a numeric token", body: `{"token":7}` },
    { name: "an empty token", body: `{"token":""}` },
    {
      name: "a line break in the token",
      body: `{"token":"hunter2\\r\\nx: y"}`,
    },
    { name: "a space in the token", body: `{"token":"a b"}` },
    { name: "a token that is not ASCII", body: `{"token":"é"}` },
    {
      name: "a token above 16 KiB",
      body: `{"token":"${"hunter2".padEnd(16_385, "t")}"}`,
    },
    {
      name: "a token under __proto__",
      body: `{"__proto__":{"token":"hunter2"}}`,
    },
  ])("refuses a response with $name", async ({ body, got = "" }) => {
    const { result, unfinished } = await fetchToken({}, { status: 200, body });

    expect(await failureOf(result)).toEqual({
      code: "answer-invalid",
      message: `ghcr.io: the token response contains no token, expected JSON with "token" or "access_token"${got}`,
    });
    expect(unfinished()).toBe(0);
  });

  it("refuses a response above 64 KiB", async () => {
    const body = `${" ".repeat(65_536)}{"token":"hunter2"}`;
    const { result, unfinished } = await fetchToken({}, { status: 200, body });

    expect(await failureOf(result)).toEqual({
      code: "answer-too-large",
      message: expect.stringMatching(
        /^ghcr\.io: the token response .* 65536 bytes \(got more\)$/u,
      ) as string,
    });
    expect(unfinished()).toBe(0);
  });

  const requestFailed = (status: number) =>
    `ghcr.io: the token request failed with HTTP ${status} (DENIED: not yours)`;

  const DENIED = `{"errors":[{"code":"DENIED","message":"not yours"}]}`;
  for (const { status, credential, code, message } of [
    {
      status: 401,
      credential: null,
      code: "registry-auth-failed",
      message: `${NO_CREDENTIAL} (DENIED: not yours)`,
    },
    {
      status: 401,
      credential: BASIC,
      code: "registry-auth-failed",
      message: "ghcr.io refused the credential (DENIED: not yours)",
    },
    {
      status: 403,
      credential: BASIC,
      code: "registry-auth-failed",
      message: "ghcr.io refused the credential (DENIED: not yours)",
    },
    {
      status: 400,
      credential: IDENTITY,
      code: "registry-auth-failed",
      message: "ghcr.io refused the credential (DENIED: not yours)",
    },
    ...[408, 429, 500, 503].map((status) => ({
      status,
      credential: BASIC,
      code: "registry-unreachable",
      message: requestFailed(status),
    })),
    ...[204, 307, 404, 405].map((status) => ({
      status,
      credential: BASIC,
      code: "registry-refused",
      message: requestFailed(status),
    })),
  ]) {
    it(`maps HTTP ${status} to ${code} for a request ${credential === null ? "without" : "with"} a credential`, async () => {
      const { result, unfinished } = await fetchToken(
        { credential },
        { status, body: DENIED },
      );

      expect(await failureOf(result)).toEqual({ code, message });
      expect(unfinished()).toBe(0);
    });
  }

  it.each([
    {
      name: "the realm is not the registry's known token server",
      mayQuote: false,
      url: undefined,
    },
    {
      name: "the request was redirected to another host",
      mayQuote: true,
      url: "https://inside.example/",
    },
  ])("does not quote the response when $name", async ({ mayQuote, url }) => {
    const { result, unfinished } = await fetchToken(
      { mayQuote },
      { status: 403, body: DENIED, ...(url === undefined ? {} : { url }) },
    );

    expect(await failureOf(result)).toEqual({
      code: "registry-auth-failed",
      message: NO_CREDENTIAL,
    });
    expect(unfinished()).toBe(0);
  });

  it.each([
    { name: "the password", credential: BASIC, echo: BASIC.password },
    {
      name: "the Authorization header",
      credential: BASIC,
      echo: Buffer.from(`${BASIC.username}:${BASIC.password}`).toString(
        "base64",
      ),
    },
    { name: "the identity token", credential: IDENTITY, echo: IDENTITY.token },
  ])(
    "does not quote a response that echoes $name",
    async ({ credential, echo }) => {
      const { result } = await fetchToken(
        { credential },
        {
          status: 400,
          body: JSON.stringify({
            errors: [{ message: `bad header: ${echo}` }],
          }),
        },
      );

      expect(await failureOf(result)).toEqual({
        code: "registry-auth-failed",
        message: "ghcr.io refused the credential",
      });
    },
  );
});

async function fetchToken(
  request: Partial<TokenRequest>,
  response: ScriptedResponse = json({ token: "hunter2" }),
) {
  const { send, requests, unfinished } = scriptedSend(() => response);
  const result = requestToken(
    send,
    {
      registry: "ghcr.io",
      realm: new URL("https://ghcr.io/token"),
      service: "s",
      scope: "repository:a/b:pull",
      credential: null,
      mayQuote: true,
      ...request,
    },
    scope,
  );
  await Promise.allSettled([result]);
  return { result, requests, unfinished };
}

function json(value: unknown): ScriptedResponse {
  return { status: 200, body: JSON.stringify(value) };
}

function formOf(request: HttpRequest | undefined): Record<string, string> {
  const body = request?.body;
  const text = body?.kind === "bytes" ? Buffer.from(body.bytes).toString() : "";
  return Object.fromEntries(new URLSearchParams(text));
}

/** Returns the error's code and text, after checking that it leaks no secret. */
async function failureOf(result: Promise<Token>) {
  const error: unknown = await result.catch((thrown: unknown) => thrown);
  if (!(error instanceof LoaderError))
    throw new Error("expected a LoaderError");
  expect(
    `${error.stack ?? ""}${String(error.cause)}${error.detail ?? ""}`,
  ).not.toMatch(SECRETS);
  return { code: error.code, message: textWithDetail(error) };
}
