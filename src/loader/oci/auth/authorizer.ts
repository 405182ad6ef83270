import { escaped } from "../../../common/errors.js";
import type { Clock, RequestScope } from "../../../common/ports.js";
import { createRequestScope } from "../../../common/request-scope.js";
import { type LoaderError, refuse, withDetail } from "../../error.js";
import type {
  HttpRequest,
  HttpResponse,
  Send,
} from "../../transport/transport.js";
import {
  coldTimeoutMs,
  REFUSED_CREDENTIAL_TTL_MS,
  RESOLVE_BUDGET_MS,
  type Timeouts,
} from "../../limits.js";
import { type Challenge, parseChallenges } from "./challenge.js";
import { createGrantCache, type Grant } from "./grant-cache.js";
import { partsDigest } from "../images/parts-digest.js";
import { readErrorText, safeErrorText } from "../registry-error-text.js";
import {
  admitAnonymousRealm,
  admitRealm,
  isRegistryUrl,
} from "./token-realm.js";
import {
  authFailed,
  basicAuthorization,
  requestToken,
  secretsOf,
  type TokenCredential,
  type TokenRequest,
} from "./token.js";
import type { Credential } from "../credentials/credential.js";
import { identityOf } from "../credentials/identity.js";

/** A response, and how its request was authenticated. */
export interface AuthorizedResponse {
  /** Has any status except 401. */
  readonly response: HttpResponse;
  /** Whether the request carried the credential, or a token obtained with it. */
  readonly usedCredential: boolean;
  /** Extracts the registry's error text from the start of the body, unless it echoes a secret. */
  readonly errorTextOf: (bodyStart: Uint8Array) => string;
}

/**
 * Authenticates to registries when challenged, and caches the resulting `Authorization` headers
 * (grants).
 */
export interface Authorizer {
  /**
   * Sends a request to a registry, anonymously unless a grant is cached. On a 401, authenticates as
   * the challenge specifies and retries once. A credential goes only to the registry's own host and
   * port and to its token server.
   * @throws LoaderError registry-auth-failed, token-realm-refused, pull-credential-invalid, and any
   * error from the token request or `send`
   */
  send(
    request: HttpRequest,
    context: AuthContext,
    scope: RequestScope,
  ): Promise<AuthorizedResponse>;
}

/** The `source` of a grant that sends the credential directly to the registry. */
const DIRECT = "credential";
const VISIBLE_ASCII = /^[\x21-\x7e]+$/u;

/**
 * Creates an authorizer that caches the last 1000 grants.
 * @param send may follow redirects, but must drop the `authorization` header when they leave the
 * origin
 * @param options.allowsPlainHttp whether a registry may be accessed over plain HTTP
 * @param options.tokenServers see {@link admitRealm}; none by default
 * @param options.credentialFiles see {@link authFailed}; none by default
 * @param options.timeouts how long a token server may take to send response headers; a
 * whole token request may take twice as long. Defaults to `RESOLVE_BUDGET_MS`.
 */
export function createAuthorizer(
  send: Send,
  options: {
    readonly clock: Clock;
    readonly allowsPlainHttp: (authority: string) => boolean;
    readonly tokenServers?: ReadonlyMap<string, string>;
    readonly credentialFiles?: readonly string[];
    readonly timeouts?: Timeouts;
  },
): Authorizer {
  const {
    allowsPlainHttp,
    clock,
    credentialFiles = [],
    timeouts = { budgetMs: RESOLVE_BUDGET_MS },
    tokenServers,
  } = options;
  const grants = createGrantCache(clock);

  return {
    async send(request, context, scope) {
      const key = grantKey(context);
      const isRegistry = isOnRegistry(request.url, context);
      const cached = isRegistry ? grants.get(key) : undefined;
      const first = await send(withGrant(request, cached), scope);
      expireIfRefused(first, key, cached);
      if (first.status !== 401) return authorized(first, context, cached);

      const refusal = await unauthorizedError(first, context, cached);
      if (!isRegistry || !isOnRegistry(first.url, context)) throw refusal;
      grants.invalidate(key, cached);
      const grant = await authenticate(first, context, key, scope);
      if (grant === undefined) throw refusal;
      // Do not resend a credential that was just refused.
      if (grant.source === DIRECT && cached?.source === DIRECT) throw refusal;
      grants.set(key, grant);

      const second = await send(withGrant(request, grant), scope);
      expireIfRefused(second, key, grant);
      if (second.status !== 401) return authorized(second, context, grant);
      grants.invalidate(key, grant);
      throw await unauthorizedError(second, context, grant);
    },
  };

  /** Some registries respond with 403 or 404, and not with 401, to a token that lacks access. */
  function expireIfRefused(
    { status }: HttpResponse,
    key: string,
    grant: Grant | undefined,
  ): void {
    if (status !== 403 && status !== 404) return;
    if (grant === undefined || grant.source === DIRECT) return;
    const expiresAtMs = clock.monotonicMs() + REFUSED_CREDENTIAL_TTL_MS;
    if (grants.get(key) === grant && expiresAtMs < grant.expiresAtMs)
      grants.set(key, { ...grant, expiresAtMs });
  }

  /**
   * Obtains a grant for the response's challenge. Returns `undefined` if that needs a credential
   * and there is none.
   */
  async function authenticate(
    response: HttpResponse,
    context: AuthContext,
    key: string,
    scope: RequestScope,
  ): Promise<Grant | undefined> {
    const { credential } = context;
    if (credential?.kind === "registry-token")
      return directGrant(`Bearer ${headerText(credential.token, context)}`);
    const challenges = parseChallenges(response.headers("www-authenticate"));
    const bearer = challenges.find(
      ({ params, scheme }) => scheme === "bearer" && params.has("realm"),
    );
    if (bearer !== undefined) {
      const request = tokenRequestOf(bearer, context, credential);
      return await tokenGrant(request, key, scope);
    }
    if (credential === null) return undefined;
    const offersBasic = challenges.some(({ scheme }) => scheme === "basic");
    if (offersBasic && credential.kind === "basic")
      return directGrant(basicAuthorization(credential));
    throw unsupportedSchemeError(challenges, context, credential);
  }

  /** @throws LoaderError token-realm-refused */
  function tokenRequestOf(
    challenge: Challenge,
    context: AuthContext,
    credential: TokenCredential | null,
  ): TokenRequest {
    const { registry } = context;
    const text = challenge.params.get("realm") ?? "";
    const own = admitRealm(text, registry, allowsPlainHttp, tokenServers);
    const isAnonymous = own.kind === "error" && credential === null;
    const realm = isAnonymous ? admitAnonymousRealm(text, registry) : own;
    if (realm.kind === "error") {
      const { message } = own.kind === "error" ? own : realm;
      throw refuse("token-realm-refused", message);
    }
    return {
      registry,
      realm: realm.value,
      service: challenge.params.get("service") ?? null,
      scope: scopeOf(context, challenge),
      credential,
      mayQuote: own.kind === "ok",
      credentialFiles,
    };
  }

  async function tokenGrant(
    request: TokenRequest,
    key: string,
    scope: RequestScope,
  ): Promise<Grant> {
    const { realm, service } = request;
    const source = partsDigest([
      key,
      realm.href,
      request.scope,
      ...toArray(service),
    ]);
    // A concurrent request may have obtained this token in the meantime.
    const newer = grants.get(key);
    if (newer?.source === source) return newer;
    const tokenServer = escaped(realm.host, 200);
    return await grants.share(source, tokenServer, scope, async () => {
      const startedAtMs = clock.monotonicMs();
      const sharedScope = createRequestScope({
        deadlineAtMs: startedAtMs + 2 * coldTimeoutMs(timeouts, scope),
        demand: scope.demand,
      });
      const token = await requestToken(send, request, sharedScope);
      const grant: Grant = {
        authorization: `Bearer ${token.value}`,
        usedCredential: request.credential !== null,
        expiresAtMs: startedAtMs + token.usableForMs,
        source,
      };
      grants.set(key, grant);
      return grant;
    });
  }

  /** Consumes a 401 response and returns its error. */
  async function unauthorizedError(
    response: HttpResponse,
    context: AuthContext,
    grant: Grant | undefined,
  ): Promise<LoaderError> {
    const serverText = await readErrorText(response, secretsIn(context, grant));
    if (isOnRegistry(response.url, context))
      return authFailed(
        context.registry,
        context.credential,
        serverText,
        credentialFiles,
        grant !== undefined && grant.source !== DIRECT,
      );
    // Omit the redirect target's response body, because that server may be reachable only from this
    // machine.
    return withDetail(
      refuse(
        "registry-auth-failed",
        `another server requires a credential, and those for ${context.registry} are not sent to it`,
      ),
      `HTTP 401 from ${escaped(response.url.origin, 200)}`,
    );
  }

  function isOnRegistry(url: URL, { registry }: AuthContext): boolean {
    return isRegistryUrl(url, registry, allowsPlainHttp);
  }
}

function authorized(
  response: HttpResponse,
  context: AuthContext,
  grant: Grant | undefined,
): AuthorizedResponse {
  return {
    response,
    usedCredential: grant?.usedCredential ?? false,
    errorTextOf: (start) => safeErrorText(start, secretsIn(context, grant)),
  };
}

function secretsIn(
  { credential }: AuthContext,
  grant: Grant | undefined,
): readonly string[] {
  const sent = grant?.authorization.replace(/^\S+ /u, "");
  return [...secretsOf(credential), ...toArray(sent)];
}

function withGrant(request: HttpRequest, grant: Grant | undefined) {
  if (grant === undefined) return request;
  const { authorization } = grant;
  return { ...request, headers: { ...request.headers, authorization } };
}

/**
 * Creates a grant that sends the credential itself instead of an issued token. It is valid until
 * the registry refuses it.
 */
function directGrant(authorization: string): Grant {
  return {
    authorization,
    usedCredential: true,
    expiresAtMs: Infinity,
    source: DIRECT,
  };
}

function headerText(token: string, { registry }: AuthContext): string {
  if (VISIBLE_ASCII.test(token)) return token;
  throw refuse(
    "pull-credential-invalid",
    `the registry token for ${registry} is empty or contains characters that are not valid in a header`,
  );
}

function unsupportedSchemeError(
  challenges: readonly Challenge[],
  { registry }: AuthContext,
  credential: TokenCredential,
): LoaderError {
  const schemes = challenges.map(({ scheme }) => scheme).join(", ");
  const required = schemes === "" ? "an unspecified scheme" : escaped(schemes);
  return refuse(
    "registry-auth-failed",
    credential.kind === "basic"
      ? `${registry} does not accept a user name and password: it requires ${required}`
      : `${registry} does not accept an identity token: it requires ${required}`,
  );
}

function toArray<T>(value: T | null | undefined): readonly T[] {
  return value === null || value === undefined ? [] : [value];
}

/** The repository and actions that a request needs, and the credential to authenticate with. */
export interface AuthContext {
  /** Normalized, as in an OciReference. */
  readonly registry: string;
  readonly repository: string;
  readonly actions: "pull" | "pull,push";
  /** The credential for this registry; null for anonymous access. */
  readonly credential: Credential | null;
}

/** A collision-resistant cache key that does not contain the secret. */
function grantKey(context: AuthContext): string {
  const { actions, credential, registry, repository } = context;
  return partsDigest([registry, repository, actions, identityOf(credential)]);
}

/**
 * The OAuth scope to request: the challenge's scope, widened to the actions that the caller needs.
 */
function scopeOf(context: AuthContext, { params }: Challenge): string {
  const { actions, repository } = context;
  const own = `repository:${repository}`;
  const challenged = params.get("scope") ?? "";
  // Widen a pull-only scope. Otherwise the HEAD request before a push would get a read-only token.
  return challenged === "" || challenged === `${own}:pull`
    ? `${own}:${actions}`
    : challenged;
}
