import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { beforeEach, describe, expect, it } from "vitest";
import { LoaderError, textWithDetail } from "../../../../src/loader/error.js";
import type { HttpRequest } from "../../../../src/loader/transport/transport.js";
import {
  type AuthorizedResponse,
  type Authorizer,
  createAuthorizer,
  type AuthContext,
} from "../../../../src/loader/oci/auth/authorizer.js";
import type { Credential } from "../../../../src/loader/oci/credentials/credential.js";
import { createRequestScope } from "../../../../src/common/request-scope.js";
import { nodeSend } from "../node-send.js";
import {
  type ScriptedResponse,
  scriptedSend,
  type ScriptedSend,
} from "../scripted-send.js";
import { deferred } from "../../../engine/fixtures.js";

const BASIC = {
  kind: "basic",
  username: "hunter2-user",
  password: "hunter2-password",
} as const;
const BASIC_HEADER = `Basic ${Buffer.from("hunter2-user:hunter2-password").toString("base64")}`;
const IDENTITY = { kind: "identity-token", token: "hunter2-identity" } as const;
const REGISTRY_TOKEN = {
  kind: "registry-token",
  token: "hunter2-registry-token",
} as const;
const NO_CREDENTIAL =
  "ghcr.io: the registry requires authentication, and no credential is configured for it";
const NOT_FOUND_HINT = ", or there is no such repository";
const passwordNotAccepted = (schemes: string) =>
  `ghcr.io does not accept a user name and password: it requires ${schemes}`;
const otherServerRefusal = (origin: string) =>
  `another server requires a credential, and those for ghcr.io are not sent to it (HTTP 401 from ${origin})`;
const SECRETS = /hunter2|aHVudGVyM/u;

const SCOPE = "repository:acme/fn:pull";
const BEARER = `Bearer realm="https://ghcr.io/token",service="ghcr.io",scope="${SCOPE}"`;
const OK: ScriptedResponse = { status: 200 };

let nowMs: number;

describe("loader/oci/auth/authorizer", () => {
  beforeEach(() => {
    nowMs = 0;
  });

  it("sends no credential unless the registry challenges", async () => {
    const { authorizer, seen } = setUp(() => OK);

    const { usedCredential } = await get(authorizer, { credential: BASIC });

    expect(usedCredential).toBe(false);
    expect(seen()).toEqual(["GET ghcr.io/v2/ -"]);
  });

  it("obtains an anonymous token and reuses it until it expires", async () => {
    const { authorizer, seen } = setUp(bearerRegistry());

    const first = await get(authorizer);
    nowMs = 53_999;
    await get(authorizer);
    nowMs = 54_000;
    await get(authorizer);

    expect(first).toMatchObject({ usedCredential: false });
    expect(first.response.status).toBe(200);
    expect(seen()).toEqual([
      "GET ghcr.io/v2/ -",
      "GET ghcr.io/token -",
      "GET ghcr.io/v2/ Bearer hunter2-t1",
      "GET ghcr.io/v2/ Bearer hunter2-t1",
      "GET ghcr.io/v2/ -",
      "GET ghcr.io/token -",
      "GET ghcr.io/v2/ Bearer hunter2-t2",
    ]);
  });

  it("obtains a token with a credential, and reports usedCredential on every use", async () => {
    const { authorizer, seen } = setUp(bearerRegistry());

    const first = await get(authorizer, { credential: BASIC });
    const second = await get(authorizer, { credential: BASIC });

    expect(first.usedCredential).toBe(true);
    expect(second.usedCredential).toBe(true);
    expect(seen()).toEqual([
      "GET ghcr.io/v2/ -",
      `GET ghcr.io/token ${BASIC_HEADER}`,
      "GET ghcr.io/v2/ Bearer hunter2-t1",
      "GET ghcr.io/v2/ Bearer hunter2-t1",
    ]);
  });

  it("exchanges an identity token for a bearer token", async () => {
    const { authorizer, seen } = setUp(bearerRegistry());

    const { usedCredential } = await get(authorizer, { credential: IDENTITY });

    expect(usedCredential).toBe(true);
    expect(seen()).toEqual([
      "GET ghcr.io/v2/ -",
      "POST ghcr.io/token -",
      "GET ghcr.io/v2/ Bearer hunter2-t1",
    ]);
  });

  it("resends the original request with an Authorization header", async () => {
    const { authorizer, requests } = setUp(bearerRegistry());
    const request = {
      method: "PUT",
      url: new URL("https://ghcr.io/v2/x?y=z"),
      headers: { accept: "a/b" },
      body: { kind: "bytes", bytes: Buffer.from("b") },
    } as const;

    await authorizer.send(request, contextOf({}), caller());

    expect(requests[0]).toEqual(request);
    expect(requests[2]).toEqual({
      ...request,
      headers: { accept: "a/b", authorization: "Bearer hunter2-t1" },
    });
  });

  it.each([
    {
      name: "in one header",
      challenges: [`Basic realm="x", ${BEARER.replace("Bearer", "bearer")}`],
    },
    { name: "in two headers", challenges: [`Basic realm="x"`, BEARER] },
  ])(
    "prefers Bearer to Basic when both are offered $name",
    async ({ challenges }) => {
      const { authorizer, seen } = setUp(bearerRegistry(...challenges));

      await get(authorizer, { credential: BASIC });

      expect(seen()).toContain(`GET ghcr.io/token ${BASIC_HEADER}`);
      expect(seen().at(-1)).toBe("GET ghcr.io/v2/ Bearer hunter2-t1");
    },
  );

  it.each([
    {
      name: "the challenge's full scope",
      challenged: "repository:acme/fn:pull,push repository:a/b:pull",
      actions: "pull",
      want: "repository:acme/fn:pull,push repository:a/b:pull",
    },
    {
      name: "the caller's scope when the challenge has none",
      challenged: "",
      actions: "pull,push",
      want: "repository:acme/fn:pull,push",
    },
    {
      name: "push access when the challenge only names pull",
      challenged: SCOPE,
      actions: "pull,push",
      want: "repository:acme/fn:pull,push",
    },
  ] as const)("requests $name", async ({ challenged, actions, want }) => {
    const challenge = BEARER.replace(SCOPE, challenged);
    const { authorizer, requests } = setUp(bearerRegistry(challenge));

    await get(authorizer, { actions });

    expect(requests[1]?.url.searchParams.get("scope")).toBe(want);
    expect(requests[1]?.url.searchParams.get("service")).toBe("ghcr.io");
  });

  it("sends Basic credentials after a challenge, and preemptively afterwards", async () => {
    const { authorizer, seen } = setUp(basicRegistry());

    const first = await get(authorizer, { credential: BASIC });
    await get(authorizer, { credential: BASIC });

    expect(first.usedCredential).toBe(true);
    expect(seen()).toEqual([
      "GET ghcr.io/v2/ -",
      `GET ghcr.io/v2/ ${BASIC_HEADER}`,
      `GET ghcr.io/v2/ ${BASIC_HEADER}`,
    ]);
  });

  it("ignores a Bearer challenge without a realm", async () => {
    const { authorizer, seen } = setUp(({ headers }) =>
      headers["authorization"] === BASIC_HEADER
        ? OK
        : unauthorized(`Bearer service="s", Basic`),
    );

    await get(authorizer, { credential: BASIC });

    expect(seen().at(-1)).toBe(`GET ghcr.io/v2/ ${BASIC_HEADER}`);
  });

  it.each([
    { name: "a Bearer challenge", challenges: [BEARER] },
    { name: "a Basic challenge", challenges: ["Basic"] },
    { name: "no challenge", challenges: [] },
  ])("sends a registry token directly after $name", async ({ challenges }) => {
    const { authorizer, seen } = setUp(({ headers }) =>
      headers["authorization"] === "Bearer hunter2-registry-token"
        ? OK
        : unauthorized(...challenges),
    );

    const { usedCredential } = await get(authorizer, {
      credential: REGISTRY_TOKEN,
    });

    expect(usedCredential).toBe(true);
    expect(seen()).toEqual([
      "GET ghcr.io/v2/ -",
      "GET ghcr.io/v2/ Bearer hunter2-registry-token",
    ]);
  });

  it.each([
    { name: "another repository", other: { repository: "acme/other" } },
    { name: "other actions", other: { actions: "pull,push" } },
    { name: "an anonymous request", other: { credential: null } },
    {
      name: "another user",
      other: { credential: { ...BASIC, username: "u" } },
    },
    {
      name: "another password",
      other: { credential: { ...BASIC, password: "p" } },
    },
    {
      name: "a credential with the same characters split differently",
      other: {
        credential: {
          kind: "basic",
          username: "hunter2-userh",
          password: "unter2-password",
        },
      },
    },
  ] as const)("does not reuse a token for $name", async ({ other }) => {
    const { authorizer, seen } = setUp(bearerRegistry());
    await get(authorizer, { credential: BASIC });

    await get(authorizer, { credential: BASIC, ...other });

    expect(seen().slice(3)).toEqual([
      "GET ghcr.io/v2/ -",
      expect.stringContaining("GET ghcr.io/token "),
      "GET ghcr.io/v2/ Bearer hunter2-t2",
    ]);
  });

  it("does not reuse a token for another registry", async () => {
    const { authorizer, seen } = setUp(bearerRegistry());
    await get(authorizer, { credential: BASIC });

    await authorizer.send(
      requestTo("https://other.example/v2/"),
      contextOf({ registry: "other.example" }),
      caller(),
    );

    expect(seen()[3]).toBe("GET other.example/v2/ -");
  });

  it("obtains a new token when the cached one is refused", async () => {
    let valid = 1;
    const { authorizer, seen } = setUp(
      tokenServer(
        (authorization) => authorization === `Bearer hunter2-t${valid}`,
      ),
    );
    await get(authorizer, { credential: BASIC });
    valid = 2;

    const { response } = await get(authorizer, { credential: BASIC });

    expect(response.status).toBe(200);
    expect(seen().slice(3)).toEqual([
      "GET ghcr.io/v2/ Bearer hunter2-t1",
      `GET ghcr.io/token ${BASIC_HEADER}`,
      "GET ghcr.io/v2/ Bearer hunter2-t2",
    ]);
  });

  it("fails and evicts the new token when it is also refused", async () => {
    let accepts = true;
    const { authorizer, seen, unfinished } = setUp(
      tokenServer((authorization) => accepts && authorization !== null),
    );
    await discarded(get(authorizer, { credential: BASIC }));
    accepts = false;

    const failure = await failureOf(get(authorizer, { credential: BASIC }));
    await failureOf(get(authorizer, { credential: BASIC }));

    expect(failure).toEqual({
      code: "registry-auth-failed",
      message: expect.stringMatching(
        /^ghcr\.io refused the credential, .* no such repository \(UNAUTHORIZED: sign in\)$/u,
      ) as string,
    });
    expect(seen().slice(3)).toEqual([
      "GET ghcr.io/v2/ Bearer hunter2-t1",
      `GET ghcr.io/token ${BASIC_HEADER}`,
      "GET ghcr.io/v2/ Bearer hunter2-t2",
      "GET ghcr.io/v2/ -",
      `GET ghcr.io/token ${BASIC_HEADER}`,
      "GET ghcr.io/v2/ Bearer hunter2-t3",
    ]);
    expect(unfinished()).toBe(0);
  });

  it("does not resend Basic credentials that were just refused", async () => {
    let accepts = true;
    const { authorizer, seen, unfinished } = setUp(({ headers }) =>
      accepts && headers["authorization"] === BASIC_HEADER
        ? OK
        : unauthorized("Basic"),
    );
    await discarded(get(authorizer, { credential: BASIC }));
    accepts = false;

    const failure = await failureOf(get(authorizer, { credential: BASIC }));
    await failureOf(get(authorizer, { credential: BASIC }));

    expect(failure).toEqual({
      code: "registry-auth-failed",
      message: "ghcr.io refused the credential (UNAUTHORIZED: sign in)",
    });
    expect(seen().slice(2)).toEqual([
      `GET ghcr.io/v2/ ${BASIC_HEADER}`,
      "GET ghcr.io/v2/ -",
      `GET ghcr.io/v2/ ${BASIC_HEADER}`,
    ]);
    expect(unfinished()).toBe(0);
  });

  it.each([
    {
      name: "an anonymous request gets a Basic challenge",
      challenges: ["Basic"],
      credential: null,
      want: `${NO_CREDENTIAL} (UNAUTHORIZED: sign in)`,
    },
    {
      name: "an anonymous token is refused",
      challenges: [BEARER],
      credential: null,
      want: `${NO_CREDENTIAL}${NOT_FOUND_HINT} (UNAUTHORIZED: sign in)`,
    },
    {
      name: "a credential's token is refused",
      challenges: [BEARER],
      credential: BASIC,
      want: `ghcr.io refused the credential${NOT_FOUND_HINT} (UNAUTHORIZED: sign in)`,
    },
    {
      name: "the credential is an identity token and the challenge is Basic",
      challenges: ["Basic"],
      credential: IDENTITY,
      want: "ghcr.io does not accept an identity token: it requires basic",
    },
    {
      name: "the challenges offer only unsupported schemes for a password",
      challenges: ["Negotiate, NTLM"],
      credential: BASIC,
      want: passwordNotAccepted("negotiate, ntlm"),
    },
    {
      name: "the 401 has no challenge",
      challenges: [],
      credential: BASIC,
      want: passwordNotAccepted("an unspecified scheme"),
    },
    {
      name: "a registry token is refused",
      challenges: [BEARER],
      credential: REGISTRY_TOKEN,
      want: "ghcr.io refused the credential (UNAUTHORIZED: sign in)",
    },
  ])(
    "fails with registry-auth-failed when $name",
    async ({ challenges, credential, want }) => {
      const { authorizer, unfinished } = setUp(({ url }) =>
        url.pathname === "/token"
          ? tokenResponse(1)
          : unauthorized(...challenges),
      );

      const failure = await failureOf(get(authorizer, { credential }));

      expect(failure).toEqual({ code: "registry-auth-failed", message: want });
      expect(unfinished()).toBe(0);
    },
  );

  it.each(["", "hunter2\r\nx: y", "hunter2 é"])(
    "refuses the registry token %j, which is not a valid header value",
    async (token) => {
      const { authorizer, requests } = setUp(() => unauthorized());

      const failure = await failureOf(
        get(authorizer, { credential: { kind: "registry-token", token } }),
      );

      expect(failure).toEqual({
        code: "pull-credential-invalid",
        message:
          "the registry token for ghcr.io is empty or contains characters that are not valid in a header",
      });
      expect(requests).toHaveLength(1);
    },
  );

  it("does not quote a response that echoes the token", async () => {
    const { authorizer } = setUp(({ headers, url }) =>
      url.pathname === "/token"
        ? { status: 200, body: `{"token":"hunter2-token"}` }
        : {
            ...unauthorized(BEARER),
            body: JSON.stringify({
              errors: [{ message: `bad ${headers["authorization"] ?? ""}` }],
            }),
          },
    );

    const failure = await failureOf(get(authorizer));

    expect(failure.message).toBe(`${NO_CREDENTIAL}${NOT_FOUND_HINT}`);
  });

  it.each([
    {
      name: "with a credential",
      credential: BASIC,
      realm: "https://q.example",
    },
    {
      name: "with an identity token",
      credential: IDENTITY,
      realm: "https://q.example",
    },
    { name: "over plain HTTP", credential: null, realm: "http://q.example" },
    {
      name: "on another port",
      credential: BASIC,
      realm: "https://ghcr.io:444",
    },
  ])(
    "does not request a token from an unknown realm $name",
    async ({ credential, realm }) => {
      const { authorizer, seen, unfinished } = setUp(() =>
        unauthorized(`Bearer realm="${realm}/t",service="x"`),
      );

      const failure = await failureOf(get(authorizer, { credential }));

      expect(failure).toEqual({
        code: "token-realm-refused",
        message: expect.stringMatching(
          `^ghcr.io .* to ${realm}, .*\\(--registry-token-server\\)$`,
        ) as string,
      });
      expect(seen()).toEqual(["GET ghcr.io/v2/ -"]);
      expect(unfinished()).toBe(0);
    },
  );

  it("requests an anonymous token from an unknown realm, but never quotes its response", async () => {
    const challenge = `Bearer realm="https://q.example/t",service="x"`;
    const { authorizer, seen } = setUp(({ url }) =>
      url.host === "q.example"
        ? { status: 403, body: "inside" }
        : unauthorized(challenge),
    );

    const failure = await failureOf(get(authorizer));

    expect(failure).toEqual({
      code: "registry-auth-failed",
      message: NO_CREDENTIAL,
    });
    expect(seen()).toEqual(["GET ghcr.io/v2/ -", "GET q.example/t -"]);
  });

  it("sends the credential to the registry's known token server", async () => {
    const challenge = `Bearer realm="https://auth.docker.io/token",service="registry.docker.io"`;
    const { authorizer, seen } = setUp(bearerRegistry(challenge));

    await authorizer.send(
      requestTo("https://index.docker.io/v2/"),
      contextOf({ registry: "index.docker.io", credential: BASIC }),
      caller(),
    );

    expect(seen()).toEqual([
      "GET index.docker.io/v2/ -",
      `GET auth.docker.io/token ${BASIC_HEADER}`,
      "GET index.docker.io/v2/ Bearer hunter2-t1",
    ]);
  });

  it.each([
    { name: "a credential", credential: BASIC },
    { name: "no credential", credential: null },
  ])(
    "refuses a known token server over plain HTTP with $name, and suggests X-Forwarded-Proto",
    async ({ credential }) => {
      const { authorizer, seen } = setUp(() =>
        unauthorized('Bearer realm="http://auth.docker.io/token"'),
      );

      const failure = await failureOf(
        authorizer.send(
          requestTo("https://index.docker.io/v2/"),
          contextOf({ registry: "index.docker.io", credential }),
          caller(),
        ),
      );

      expect(failure.code).toBe("token-realm-refused");
      expect(failure.message).toContain("X-Forwarded-Proto");
      expect(seen()).toEqual(["GET index.docker.io/v2/ -"]);
    },
  );

  it.each([
    { name: "another host", url: "https://storage.example/upload" },
    { name: "another port", url: "https://ghcr.io:444/upload" },
    { name: "the registry over plain HTTP", url: "http://ghcr.io/upload" },
  ])("sends no credential to $name", async ({ url }) => {
    const { authorizer, requests, seen, unfinished } = setUp(
      (request, index) =>
        request.url.href === url
          ? { ...unauthorized("Basic", BEARER), body: "inside" }
          : basicRegistry()(request, index),
    );
    await discarded(get(authorizer, { credential: BASIC }));

    const failure = await failureOf(
      authorizer.send(
        requestTo(url),
        contextOf({ credential: BASIC }),
        caller(),
      ),
    );

    const { host, origin } = new URL(url);
    expect(failure).toEqual({
      code: "registry-auth-failed",
      message: otherServerRefusal(origin),
    });
    expect(requests).toHaveLength(3);
    expect(seen()[2]).toBe(`GET ${host}/upload -`);
    expect(unfinished()).toBe(0);
  });

  it("ignores the challenge of a redirect target", async () => {
    const { authorizer, seen } = setUp(() => ({
      ...unauthorized("Basic"),
      url: "https://storage.example/blob",
    }));

    const failure = await failureOf(get(authorizer, { credential: BASIC }));

    expect(failure).toEqual({
      code: "registry-auth-failed",
      message: otherServerRefusal("https://storage.example"),
    });
    expect(seen()).toEqual(["GET ghcr.io/v2/ -"]);
  });

  it.each([200, 307, 400, 403, 404, 503])(
    "returns an HTTP %d response unchanged",
    async (status) => {
      const { authorizer, requests, unfinished } = setUp(() => ({ status }));

      const { response } = await get(authorizer, { credential: BASIC });

      expect(response.status).toBe(status);
      expect(requests).toHaveLength(1);
      expect(unfinished()).toBe(1);
    },
  );

  it("shares one token request, which continues when a caller cancels", async () => {
    const { promise, resolve } = deferred();
    const { authorizer, scopes, seen } = setUp(
      bearerRegistry(BEARER),
      () => promise,
    );
    const cancelledScope = caller();
    const cancelled = get(authorizer, {}, cancelledScope);
    const others = [get(authorizer), get(authorizer)];
    await turns();

    cancelledScope.cancel();

    expect(await failureOf(cancelled)).toEqual({
      code: "resolve-cancelled",
      message: expect.stringContaining("token from ghcr.io") as string,
    });
    resolve();
    const results = await Promise.all(others);
    expect(results.map(({ response }) => response.status)).toEqual([200, 200]);
    expect(seen().filter((line) => line.includes("/token"))).toHaveLength(1);
    const tokenScope = scopes[seen().indexOf("GET ghcr.io/token -")];
    expect(tokenScope).toMatchObject({
      deadlineAtMs: 10_000,
      cancelled: false,
    });
  });

  it("reuses a token that a concurrent request has just obtained", async () => {
    const late = deferred();
    const { authorizer, seen } = setUp(bearerRegistry(), undefined, (index) =>
      index === 0 ? late.promise : Promise.resolve(),
    );
    const slow = get(authorizer);
    await get(authorizer);

    late.resolve();
    await slow;

    expect(seen().filter((line) => line.includes("/token"))).toHaveLength(1);
  });

  it("requests a token again after a failed token request", async () => {
    let tries = 0;
    const registry = bearerRegistry();
    const { authorizer } = setUp((request, index) =>
      request.url.pathname === "/token" && tries++ === 0
        ? { status: 503 }
        : registry(request, index),
    );

    const failure = await failureOf(get(authorizer));
    const { response } = await get(authorizer);

    expect(failure).toEqual({
      code: "registry-unreachable",
      message: expect.stringContaining("HTTP 503") as string,
    });
    expect(response.status).toBe(200);
  });

  it("authenticates to a real HTTP server", async () => {
    await using server = await realRegistry();
    const authorizer = createAuthorizer(nodeSend, {
      clock: { nowMs: () => 0, monotonicMs: () => 0 },
      allowsPlainHttp: (authority) => authority === server.authority,
    });
    const access = contextOf({
      registry: server.authority,
      credential: BASIC,
    });

    const results = await Promise.all(
      [1, 2, 3].map(async (i) => {
        const request = requestTo(`http://${server.authority}/v2/${i}`);
        const result = await authorizer.send(request, access, caller());
        await result.response.discard();
        return [result.response.status, result.usedCredential];
      }),
    );

    expect(results).toEqual([
      [200, true],
      [200, true],
      [200, true],
    ]);
    expect(server.seen.filter((line) => line.includes("/t?"))).toEqual([
      `/t?x=1&y=a%20b&service=s&scope=repository%3Aacme%2Ffn%3Apull ${BASIC_HEADER}`,
    ]);
  });
});

/**
 * @param tokenReady delays the token server's responses
 * @param ready delays the response to the request with this index
 */
function setUp(
  respond: Parameters<typeof scriptedSend>[0],
  tokenReady: () => Promise<void> = () => Promise.resolve(),
  ready: (index: number) => Promise<void> = () => Promise.resolve(),
): ScriptedSend & { authorizer: Authorizer; seen: () => string[] } {
  const script = scriptedSend(async (request, index) => {
    const response = await respond(request, index);
    if (request.url.pathname === "/token") await tokenReady();
    await ready(index);
    return response;
  });
  const authorizer = createAuthorizer(script.send, {
    clock: { nowMs: () => 0, monotonicMs: () => nowMs },
    allowsPlainHttp: () => false,
  });
  return { ...script, authorizer, seen: () => script.requests.map(lineOf) };
}

function lineOf({ headers, method, url }: HttpRequest): string {
  return `${method} ${url.host}${url.pathname} ${headers["authorization"] ?? "-"}`;
}

/** A registry that accepts any token. */
function bearerRegistry(...challenges: readonly string[]) {
  return tokenServer((authorization) => authorization !== null, challenges);
}

/** Issues `hunter2-t1`, `hunter2-t2` and so on to any client. */
function tokenServer(
  accepts: (authorization: string | null) => boolean,
  challenges: readonly string[] = [],
): (request: HttpRequest, index: number) => ScriptedResponse {
  let issued = 0;
  return ({ headers, url }) => {
    if (url.pathname === "/token") return tokenResponse(++issued);
    return accepts(headers["authorization"] ?? null)
      ? OK
      : unauthorized(...(challenges.length === 0 ? [BEARER] : challenges));
  };
}

function basicRegistry(): (
  request: HttpRequest,
  index: number,
) => ScriptedResponse {
  return ({ headers }) =>
    headers["authorization"] === BASIC_HEADER
      ? OK
      : unauthorized(`Basic realm="x"`);
}

function tokenResponse(issued: number): ScriptedResponse {
  return { status: 200, body: JSON.stringify({ token: `hunter2-t${issued}` }) };
}

function unauthorized(...challenges: readonly string[]): ScriptedResponse {
  return {
    status: 401,
    headers: { "www-authenticate": challenges },
    body: `{"errors":[{"code":"UNAUTHORIZED","message":"sign in"}]}`,
  };
}

function contextOf(access: Partial<AuthContext>): AuthContext {
  return {
    registry: "ghcr.io",
    repository: "acme/fn",
    actions: "pull",
    credential: null,
    ...access,
  };
}

function get(
  authorizer: Authorizer,
  access: Partial<AuthContext> & { credential?: Credential | null } = {},
  scope = caller(),
): Promise<AuthorizedResponse> {
  const request = requestTo("https://ghcr.io/v2/");
  return authorizer.send(request, contextOf(access), scope);
}

function requestTo(url: string): HttpRequest {
  return { method: "GET", url: new URL(url), headers: {}, body: null };
}

function caller() {
  return createRequestScope({ deadlineAtMs: Infinity });
}

async function discarded(result: Promise<AuthorizedResponse>): Promise<void> {
  await (await result).response.discard();
}

/** Returns the error's code and text, after checking that it leaks no secret. */
async function failureOf(result: Promise<AuthorizedResponse>) {
  const error: unknown = await result.catch((thrown: unknown) => thrown);
  if (!(error instanceof LoaderError))
    throw new Error("expected a LoaderError");
  expect(
    `${error.stack ?? ""}${String(error.cause)}${error.detail ?? ""}`,
  ).not.toMatch(SECRETS);
  return { code: error.code, message: textWithDetail(error) };
}

/** Runs pending microtasks and immediates. */
async function turns(): Promise<void> {
  await new Promise((resolve) => setImmediate(resolve));
  await new Promise((resolve) => setImmediate(resolve));
}

/**
 * A registry with two challenge headers and a realm with a query, which issues tokens on its own
 * port.
 */
async function realRegistry() {
  const seen: string[] = [];
  const server = createServer((request, response) => {
    const { authorization } = request.headers;
    seen.push(`${request.url ?? ""} ${authorization ?? "-"}`);
    if (request.url?.startsWith("/t?") === true) {
      response.end(`{"access_token":"hunter2-real"}`);
    } else if (authorization === "Bearer hunter2-real") {
      response.end();
    } else {
      const realm = `http://${authority}/t?x=1&y=a b`;
      response.writeHead(401, [
        ["www-authenticate", `Basic realm="x"`],
        ["www-authenticate", `Bearer realm="${realm}",service=s`],
      ]);
      response.end();
    }
  });
  server.listen(0, "127.0.0.1");
  await once(server, "listening");
  const authority = `127.0.0.1:${portOf(server.address())}`;
  return {
    authority,
    seen,
    async [Symbol.asyncDispose]() {
      server.close();
      await once(server, "close");
    },
  };
}

function portOf(address: AddressInfo | string | null): number {
  if (address === null || typeof address === "string")
    throw new Error("no port");
  return address.port;
}
