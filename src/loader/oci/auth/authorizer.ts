import { escaped } from "../../../common/errors.js";
import type { Clock, RequestScope } from "../../../common/ports.js";
import { createRequestScope } from "../../../common/request-scope.js";
import { type LoaderError, refuse, withDetail } from "../../error.js";
import type {
  HttpRequest,
  HttpResponse,
  Send,
} from "../../transport/transport.js";
import { RESOLVE_BUDGET_MS } from "../../limits.js";
import { type Challenge, parseChallenges } from "./challenge.js";
import { createGrantMemory, type Grant } from "./grant-memory.js";
import { partsDigest } from "../images/parts-digest.js";
import { readRegistryWords, wordsWithout } from "../registry-words.js";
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

/** An answer, and what it proves. */
export interface Authorized {
  /** Of any status but 401. */
  readonly response: HttpResponse;
  /** Whether the registry was shown the credential, or a token that was got with it. */
  readonly usedCredential: boolean;
  /** What the beginning of its body says, if it repeats nothing that was sent with the request. */
  readonly wordsOf: (bodyStart: Uint8Array) => string;
}

/** Signs in to registries when they ask for it, and remembers how. */
export interface Authorizer {
  /**
   * Sends a request to a registry, as anybody unless it is known that the registry will ask. On a
   * 401 it signs in the way the registry says, and sends the request once more. A credential goes to
   * the registry's own host and port and to its token server, nowhere else.
   * @throws LoaderError registry-auth-failed, token-realm-refused, pull-credential-invalid, what
   * asking for a token throws, and what `send` throws
   */
  send(
    request: HttpRequest,
    errand: Errand,
    scope: RequestScope,
  ): Promise<Authorized>;
}

/** The source of a credential that goes to the registry as it is. */
const DIRECT = "credential";
const VISIBLE_ASCII = /^[\x21-\x7e]+$/u;

/**
 * An authorizer that remembers the last 1000 ways to sign in, and none at first.
 * @param send may follow redirects, without the `authorization` header when they leave the origin
 * @param options.allowsPlainHttp whether a registry may be spoken to in the clear
 * @param options.tokenServers as for {@link admitRealm}; none by default
 * @param options.credentialFiles as for {@link authFailed}; none by default
 * @param options.answerBudgetMs how long a token server has to begin its answer, which is waited for
 *   twice; by default as long as a request waits
 */
export function createAuthorizer(
  send: Send,
  options: {
    readonly clock: Clock;
    readonly allowsPlainHttp: (authority: string) => boolean;
    readonly tokenServers?: ReadonlyMap<string, string>;
    readonly credentialFiles?: readonly string[];
    readonly answerBudgetMs?: number;
  },
): Authorizer {
  const {
    allowsPlainHttp,
    answerBudgetMs = RESOLVE_BUDGET_MS,
    clock,
    credentialFiles = [],
    tokenServers,
  } = options;
  const memory = createGrantMemory(clock);

  return {
    async send(request, errand, scope) {
      const key = keyOfErrand(errand);
      const isOwn = isOwnUrl(request.url, errand);
      const known = isOwn ? memory.recall(key) : undefined;
      const first = await send(withGrant(request, known), scope);
      if (first.status !== 401) return authorized(first, errand, known);

      const refusal = await refusalBy(first, errand, known);
      if (!isOwn || !isOwnUrl(first.url, errand)) throw refusal;
      memory.forget(key, known);
      const grant = await signIn(first, errand, key, scope);
      if (grant === undefined) throw refusal;
      // What was refused just now is refused again.
      if (grant.source === DIRECT && known?.source === DIRECT) throw refusal;
      memory.remember(key, grant);

      const second = await send(withGrant(request, grant), scope);
      if (second.status !== 401) return authorized(second, errand, grant);
      memory.forget(key, grant);
      throw await refusalBy(second, errand, grant);
    },
  };

  /** Signs in the way the registry asks for; `undefined` when there is nothing to do it with. */
  async function signIn(
    response: HttpResponse,
    errand: Errand,
    key: string,
    scope: RequestScope,
  ): Promise<Grant | undefined> {
    const { credential } = errand;
    if (credential?.kind === "registry-token")
      return directGrant(`Bearer ${headerText(credential.token, errand)}`);
    const challenges = parseChallenges(response.headers("www-authenticate"));
    const bearer = challenges.find(
      ({ params, scheme }) => scheme === "bearer" && params.has("realm"),
    );
    if (bearer !== undefined) {
      const request = tokenRequestOf(bearer, errand, credential);
      return await tokenGrant(request, key, scope);
    }
    if (credential === null) return undefined;
    const asksForBasic = challenges.some(({ scheme }) => scheme === "basic");
    if (asksForBasic && credential.kind === "basic")
      return directGrant(basicAuthorization(credential));
    throw noWayToSignIn(challenges, errand, credential);
  }

  /** @throws LoaderError token-realm-refused */
  function tokenRequestOf(
    challenge: Challenge,
    errand: Errand,
    credential: TokenCredential | null,
  ): TokenRequest {
    const { registry } = errand;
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
      scope: scopeOf(errand, challenge),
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
      ...listOf(service),
    ]);
    // Another request has got it while this one was on its way.
    const newer = memory.recall(key);
    if (newer?.source === source) return newer;
    const tokenServer = escaped(realm.host, 200);
    return await memory.share(source, tokenServer, scope, async () => {
      const startedAtMs = clock.monotonicMs();
      const own = createRequestScope({
        deadlineAtMs: startedAtMs + 2 * answerBudgetMs,
      });
      const token = await requestToken(send, request, own);
      const grant: Grant = {
        authorization: `Bearer ${token.value}`,
        usedCredential: request.credential !== null,
        expiresAtMs: startedAtMs + token.usableForMs,
        source,
      };
      memory.remember(key, grant);
      return grant;
    });
  }

  /** What to say of a 401, which is then done with. */
  async function refusalBy(
    response: HttpResponse,
    errand: Errand,
    grant: Grant | undefined,
  ): Promise<LoaderError> {
    const words = await readRegistryWords(response, secretsIn(errand, grant));
    if (isOwnUrl(response.url, errand))
      return authFailed(
        errand.registry,
        errand.credential,
        words,
        credentialFiles,
        grant !== undefined && grant.source !== DIRECT,
      );
    // Its words are left out: it may be a server that only this machine can reach.
    return withDetail(
      refuse(
        "registry-auth-failed",
        `another server requires a credential, and those for ${errand.registry} are not sent to it`,
      ),
      `HTTP 401 from ${escaped(response.url.origin, 200)}`,
    );
  }

  function isOwnUrl(url: URL, { registry }: Errand): boolean {
    return isRegistryUrl(url, registry, allowsPlainHttp);
  }
}

function authorized(
  response: HttpResponse,
  errand: Errand,
  grant: Grant | undefined,
): Authorized {
  return {
    response,
    usedCredential: grant?.usedCredential ?? false,
    wordsOf: (start) => wordsWithout(start, secretsIn(errand, grant)),
  };
}

function secretsIn(
  { credential }: Errand,
  grant: Grant | undefined,
): readonly string[] {
  const sent = grant?.authorization.replace(/^\S+ /u, "");
  return [...secretsOf(credential), ...listOf(sent)];
}

function withGrant(request: HttpRequest, grant: Grant | undefined) {
  if (grant === undefined) return request;
  const { authorization } = grant;
  return { ...request, headers: { ...request.headers, authorization } };
}

/** The credential itself, which lasts until it is refused. */
function directGrant(authorization: string): Grant {
  return {
    authorization,
    usedCredential: true,
    expiresAtMs: Infinity,
    source: DIRECT,
  };
}

function headerText(token: string, { registry }: Errand): string {
  if (VISIBLE_ASCII.test(token)) return token;
  throw refuse(
    "pull-credential-invalid",
    `the registry token for ${registry} is empty or contains characters that are not valid in a header`,
  );
}

function noWayToSignIn(
  challenges: readonly Challenge[],
  { registry }: Errand,
  credential: TokenCredential,
): LoaderError {
  const schemes = challenges.map(({ scheme }) => scheme).join(", ");
  const asked =
    schemes === "" ? "a credential without saying which" : escaped(schemes);
  return refuse(
    "registry-auth-failed",
    credential.kind === "basic"
      ? `${registry} takes no user name and password: it asks for ${asked}`
      : `${registry} takes no identity token: it asks for ${asked}`,
  );
}

function listOf<T>(value: T | null | undefined): readonly T[] {
  return value === null || value === undefined ? [] : [value];
}

/** What a request to a registry is for, and who asks. */
export interface Errand {
  /** As in an OciReference. */
  readonly registry: string;
  readonly repository: string;
  readonly actions: "pull" | "pull,push";
  /** Belongs to this registry; `null` = anonymous. */
  readonly credential: Credential | null;
}

/** Text that is the same for the same errand only, and from which no secret can be read. */
function keyOfErrand(errand: Errand): string {
  const { actions, credential, registry, repository } = errand;
  return partsDigest([registry, repository, actions, identityOf(credential)]);
}

/** The scope to ask a token server for: what the registry says, and never less than the errand. */
function scopeOf(errand: Errand, { params }: Challenge): string {
  const { actions, repository } = errand;
  const own = `repository:${repository}`;
  const asked = params.get("scope") ?? "";
  // A HEAD before a push would get a token that is good for reading only.
  return asked === "" || asked === `${own}:pull` ? `${own}:${actions}` : asked;
}
