import { randomUUID } from "node:crypto";

import { PLANTED_SECRET } from "../../output/planted-secret.js";
import type { ScriptedResponse, RegistryRequest } from "./registry-exchange.js";

export interface Login {
  readonly username: string;
  readonly password: string;
}

export interface BearerOptions {
  /** `expires_in`; omitted by default. Tokens never really expire: see {@link Tokens.revoke}. */
  readonly tokenTtlSeconds?: number;
  /** A refresh token that is accepted instead of the login. */
  readonly identityToken?: string;
}

export interface Tokens {
  /** Invalidates all tokens issued so far. */
  revoke(): void;
}

/** Returns a response, or "pass" to let the request through. */
export type Guard = (request: RegistryRequest) => ScriptedResponse | "pass";

/** Requires Basic authentication for every request. */
export function basicGuard(login: Login): Guard {
  return ({ headers }) =>
    headers.authorization === basic(login)
      ? "pass"
      : refused('Basic realm="scripted registry"');
}

/**
 * Requires a token for the repository. Issues tokens at /token as in Docker's token specification:
 * GET with Basic authentication, or POST with a form.
 * @param login null issues tokens anonymously
 * @param url the registry's URL
 */
export function bearerGuard(
  login: Login | null,
  url: string,
  { tokenTtlSeconds, identityToken }: BearerOptions,
): { guard: Guard; tokens: Tokens } {
  const issued = new Map<string, ReadonlySet<string>>();

  function issueToken(
    key: "token" | "access_token",
    scopes: string[],
  ): ScriptedResponse {
    const token = `${PLANTED_SECRET}-${randomUUID()}`;
    issued.set(token, permissionsIn(scopes));
    return json(200, { [key]: token, expires_in: tokenTtlSeconds });
  }

  function tokenFor({
    method,
    query,
    headers,
    body,
  }: RegistryRequest): ScriptedResponse {
    if (method === "GET") {
      return login === null || headers.authorization === basic(login)
        ? issueToken("token", query.getAll("scope"))
        : json(401, { details: "incorrect username or password" });
    }
    const form = new URLSearchParams(Buffer.from(body).toString());
    return mayHaveToken(form, login, identityToken)
      ? issueToken("access_token", form.getAll("scope"))
      : json(401, { error: "invalid_grant" });
  }

  function guard(request: RegistryRequest): ScriptedResponse | "pass" {
    if (request.path === "/token") return tokenFor(request);
    const needed = permissionFor(request);
    const challenge = `Bearer realm="${url}/token",service="scripted registry"${
      needed === null ? "" : `,scope="${needed}"`
    }`;
    const { authorization } = request.headers;
    if (authorization === undefined) return refused(challenge);
    const permissions = issued.get(authorization.replace(/^Bearer /iu, ""));
    if (permissions === undefined) {
      return refused(`${challenge},error="invalid_token"`);
    }
    return needed === null || permissions.has(needed)
      ? "pass"
      : refused(`${challenge},error="insufficient_scope"`);
  }

  return { guard, tokens: { revoke: () => issued.clear() } };
}

function mayHaveToken(
  form: URLSearchParams,
  login: Login | null,
  identityToken: string | undefined,
): boolean {
  if (login === null) return true;
  const grant = form.get("grant_type");
  if (grant === "refresh_token") {
    return form.get("refresh_token") === identityToken;
  }
  return (
    grant === "password" &&
    form.get("username") === login.username &&
    form.get("password") === login.password
  );
}

function permissionFor({ method, path }: RegistryRequest): string | null {
  const match = /^\/v2\/(?<repository>.+)\/(?:manifests|blobs)\//u.exec(path);
  const repository = match?.groups?.["repository"];
  if (repository === undefined) return null;
  const action = method === "GET" || method === "HEAD" ? "pull" : "push";
  return `repository:${repository}:${action}`;
}

/** `repository:a:pull,push repository:b:pull` is three permissions. */
function permissionsIn(scopes: readonly string[]): ReadonlySet<string> {
  const permissions = scopes
    .flatMap((scope) => scope.split(" "))
    .flatMap((scope) => {
      const resource = scope.slice(0, scope.lastIndexOf(":") + 1);
      const actions = scope.slice(resource.length).split(",");
      return actions.map((action) => `${resource}${action}`);
    });
  return new Set(permissions);
}

function basic({ username, password }: Login): string {
  return `Basic ${Buffer.from(`${username}:${password}`).toString("base64")}`;
}

function refused(challenge: string): ScriptedResponse {
  const response = registryError(401, "UNAUTHORIZED");
  return {
    ...response,
    headers: { ...response.headers, "www-authenticate": challenge },
  };
}

/** An error response in the format of the distribution specification. */
export function registryError(status: number, code: string): ScriptedResponse {
  return json(status, { errors: [{ code, message: code.toLowerCase() }] });
}

function json(status: number, value: object): ScriptedResponse {
  return {
    status,
    headers: { "content-type": "application/json" },
    body: JSON.stringify(value),
  };
}
