import { escaped } from "../../../common/errors.js";
import type { RequestScope } from "../../../common/ports.js";
import { refuse, type LoaderError, withDetail } from "../../error.js";
import { readBounded } from "../../transport/bounded-body.js";
import type {
  HttpRequest,
  HttpResponse,
  Send,
} from "../../transport/transport.js";
import { sniffContent } from "../../transport/content-sniffing.js";
import { isOutage, rejectProxyResponse } from "../../transport/outage.js";
import type { Credential } from "../credentials/credential.js";
import { readErrorText } from "../registry-error-text.js";

export interface TokenRequest {
  /** Normalized, as in an OciReference. Used in error messages. */
  readonly registry: string;
  /**
   * The token endpoint, already validated as allowed to receive this credential. Its query string
   * is preserved.
   */
  readonly realm: URL;
  /** Null if the challenge has no `service`. */
  readonly service: string | null;
  readonly scope: string;
  readonly credential: TokenCredential | null;
  /** Whether errors may quote the token server's response. */
  readonly mayQuote: boolean;
  /** See {@link authFailed}. */
  readonly credentialFiles?: readonly string[];
}

/** The credential kinds that token servers accept. */
export type TokenCredential = Exclude<
  Credential,
  { readonly kind: "registry-token" }
>;

/** A bearer token issued by a token server. */
export interface Token {
  /** Secret. Visible ASCII, at most 16 KiB. */
  readonly value: string;
  /** 90% of the token's lifetime, capped at one hour. */
  readonly usableForMs: number;
}

const MAX_BODY_BYTES = 64 * 1024;
const MAX_TOKEN_CHARS = 16 * 1024;
const CLIENT_ID = "function-wasm";
/** The lifetime of a token without `expires_in`, per Docker's token specification. */
const DEFAULT_LIFETIME_SECONDS = 60;
const MAX_USABLE_MS = 3_600_000;
const JSON_START = /^\s*["[{]/u;

/**
 * Requests a token. Anonymous and basic credentials use Docker's token
 * protocol; an identity token uses its OAuth2 variant.
 * https://distribution.github.io/distribution/spec/auth/token/
 * @throws LoaderError registry-auth-failed, registry-refused, registry-unreachable,
 * answer-too-large, answer-invalid, and any error from `send`
 */
export async function requestToken(
  send: Send,
  request: TokenRequest,
  scope: RequestScope,
): Promise<Token> {
  const received = await send(httpRequestOf(request), scope);
  const response = await rejectProxyResponse(
    received,
    {
      isOwnBody: (body) => JSON_START.test(body.toString()),
      ping: () =>
        send(httpRequestOf({ ...request, credential: null, scope: "" }), scope),
    },
    `${serverOf(request)} does not respond as a token server: it is down behind a proxy, or the registry names the wrong realm`,
  );
  if (response.status !== 200) throw await tokenRequestError(request, response);
  const subject = `${serverOf(request)}: the token response`;
  const body = await readBounded(response, MAX_BODY_BYTES, subject);
  const token = parseToken(body);
  if (token === undefined) {
    const got = sniffContent(body);
    throw refuse(
      "answer-invalid",
      `${serverOf(request)}: the token response contains no token, expected JSON with "token" or "access_token"${got === null ? "" : `, got ${got}`}`,
    );
  }
  return token;
}

/** The value of an `Authorization` header. */
export function basicAuthorization(
  credential: Extract<Credential, { readonly kind: "basic" }>,
): string {
  const pair = `${credential.username}:${credential.password}`;
  return `Basic ${Buffer.from(pair, "utf8").toString("base64")}`;
}

/**
 * The strings that no message may contain: the password or token, and its encoded form. The user
 * name is not secret: it appears in repository names, and therefore in most denial messages.
 */
export function secretsOf(credential: Credential | null): readonly string[] {
  if (credential === null) return [];
  if (credential.kind !== "basic") return [credential.token];
  const sent = basicAuthorization(credential).slice("Basic ".length);
  return [credential.password, sent];
}

/**
 * The error for a refusal by the registry or its token server.
 * @param credentialFiles the runtime's credential files, reported only to the operator
 * @param hadToken whether the request carried a token from the registry's token server; several
 * registries then respond with 401 for a repository that does not exist
 */
export function authFailed(
  registry: string,
  credential: Credential | null,
  serverText: string,
  credentialFiles: readonly string[] = [],
  hadToken = false,
): LoaderError {
  const code = "registry-auth-failed";
  const notFoundHint = hadToken ? ", or there is no such repository" : "";
  if (credential !== null)
    return withDetail(
      refuse(code, `${registry} refused the credential${notFoundHint}`),
      serverText,
    );
  return withDetail(
    refuse(
      code,
      `${registry}: the registry requires authentication, and no credential is configured for it${notFoundHint}`,
    ),
    serverText,
    credentialFiles.length === 0
      ? ""
      : `the runtime looks for credentials in ${credentialFiles.join(", ")}`,
  );
}

function httpRequestOf(request: TokenRequest): HttpRequest {
  const { credential, realm } = request;
  const fields = new URLSearchParams();
  if (request.service !== null) fields.set("service", request.service);
  if (request.scope !== "") fields.set("scope", request.scope);
  const accept = "application/json";

  if (credential?.kind === "identity-token") {
    fields.set("grant_type", "refresh_token");
    fields.set("client_id", CLIENT_ID);
    fields.set("refresh_token", credential.token);
    return {
      method: "POST",
      url: realm,
      headers: { accept, "content-type": "application/x-www-form-urlencoded" },
      body: { kind: "bytes", bytes: Buffer.from(fields.toString()) },
    };
  }
  const url = new URL(realm);
  // Avoid searchParams, which would re-encode the realm's own query. Encode spaces as %20, because
  // some servers read `+` literally.
  const query = fields.toString().replaceAll("+", "%20");
  url.search = url.search === "" ? query : `${url.search}&${query}`;
  return {
    method: "GET",
    url,
    headers:
      credential === null
        ? { accept }
        : { accept, authorization: basicAuthorization(credential) },
    body: null,
  };
}

async function tokenRequestError(
  request: TokenRequest,
  response: HttpResponse,
): Promise<LoaderError> {
  const { credential, realm, registry } = request;
  const { status } = response;
  // Do not quote a redirect target's response, because that server may be reachable only from this
  // machine.
  const mayQuote = request.mayQuote && response.url.host === realm.host;
  const serverText = await readErrorText(response, secretsOf(credential));
  const quote = mayQuote ? serverText : "";
  if (status === 400 || status === 401 || status === 403)
    return authFailed(registry, credential, quote, request.credentialFiles);
  const code = (await isOutage(status))
    ? "registry-unreachable"
    : "registry-refused";
  return withDetail(
    refuse(
      code,
      `${serverOf(request)}: the token request failed with HTTP ${status}`,
    ),
    quote,
  );
}

function serverOf({ realm }: TokenRequest): string {
  return escaped(realm.host, 200);
}

function parseToken(bytes: Uint8Array): Token | undefined {
  const body = parseObject(bytes);
  const value = [body.get("token"), body.get("access_token")].find(
    (text) => typeof text === "string" && text !== "",
  );
  if (typeof value !== "string" || value.length > MAX_TOKEN_CHARS)
    return undefined;
  // Other characters would be rejected in a header, or allow header injection.
  if (!/^[\x21-\x7e]+$/u.test(value)) return undefined;
  const lifetimeMs = lifetimeSecondsOf(body.get("expires_in")) * 1000;
  return { value, usableForMs: Math.min(lifetimeMs * 0.9, MAX_USABLE_MS) };
}

function parseObject(bytes: Uint8Array): ReadonlyMap<string, unknown> {
  try {
    const value: unknown = JSON.parse(Buffer.from(bytes).toString("utf8"));
    const isObject = typeof value === "object" && value !== null;
    return new Map(isObject ? Object.entries(value) : []);
  } catch {
    return new Map();
  }
}

/** Parses `expires_in`. Some servers send it as a string, or send 0 if the lifetime is unknown. */
function lifetimeSecondsOf(expiresIn: unknown): number {
  const seconds =
    typeof expiresIn === "string" && /^[0-9]{1,10}$/u.test(expiresIn)
      ? Number(expiresIn)
      : expiresIn;
  return typeof seconds === "number" && Number.isFinite(seconds) && seconds > 0
    ? seconds
    : DEFAULT_LIFETIME_SECONDS;
}
