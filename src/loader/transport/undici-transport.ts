import type { LookupFunction } from "node:net";
import type { Readable } from "node:stream";
import type { SecureContext } from "node:tls";
import { Agent, type Dispatcher, errors } from "undici";
import type { Clock, RequestScope } from "../../common/ports.js";
import { createTrustContext } from "../../util/trusted-cas.js";
import { errnoOf } from "../../common/errors.js";
import { unlessAborted } from "../../common/request-scope.js";
import {
  isUnreachable,
  type LoaderError,
  refuse,
  withDetail,
} from "../error.js";
import { allowsPlainHttp, hostOf, settingFor } from "../reference/host.js";
import { contentLengthOf } from "./bounded-body.js";
import { type ExchangeWatch, watchScope } from "./exchange-watch.js";
import { toLoaderError } from "./failure.js";
import { createCachingResolver, type CachingResolver } from "./lookup.js";
import type { Proxies, Proxy } from "../../util/proxies.js";
import { bodyToSend } from "./request-body.js";
import type { HttpRequest, HttpResponse, Transport } from "./transport.js";
import {
  createTunnel,
  proxyConnector,
  proxyRefusal,
  refusalStatus,
  type Route,
  withProxyRouting,
} from "./tunnel.js";

/** TLS trust, proxy and timeout settings. */
export interface TransportOptions {
  /**
   * Hosts that may be reached over plain HTTP, as `host` or `host:port`, normalized by parseHost.
   */
  readonly insecureHosts: readonly string[];
  /**
   * PEM text by `host` or `host:port`: CAs trusted for that host in addition to Node's and the
   * system's.
   */
  readonly registryCas: ReadonlyMap<string, string>;
  /** For SSL_CERT_FILE, SSL_CERT_DIR and NODE_EXTRA_CA_CERTS. */
  readonly env?: Readonly<Record<string, string | undefined>>;
  /** By default, no proxy is used. */
  readonly proxies?: Proxies;
  /** How long a connected server may send no data. Defaults to 30 s; the resolution is 1 s. */
  readonly idleTimeoutMs?: number;
  /** Timeout for connecting, including DNS and TLS. Defaults to 4 s; the resolution is 1 s. */
  readonly connectTimeoutMs?: number;
  /**
   * How long an idle connection stays open, even if the server's Keep-Alive header allows more.
   * Defaults to 10 s. Each connection costs memory and a file descriptor, and one server can have
   * any number of hostnames.
   */
  readonly maxUnusedConnectionMs?: number;
}

const IDLE_TIMEOUT_MS = 30_000;
const CONNECT_TIMEOUT_MS = 4_000;
/**
 * How long to try one address of a host before the next. Node's default of 250 ms is too short for
 * a server on another continent, which is then reached only if its last address works.
 */
const ADDRESS_TIMEOUT_MS = 1_000;
const MAX_UNUSED_CONNECTION_MS = 10_000;
const MAX_HEADER_BYTES = 64 * 1024;
const MAX_CONNECTIONS_PER_ORIGIN = 16;
/** Limits 1xx responses, because each one restarts the headers timeout. */
const MAX_INTERIM_RESPONSES = 8;
/** Limits for draining an unwanted body so that its connection can be reused. */
const MAX_DISCARDED_BYTES = 64 * 1024;
const DISCARD_TIMEOUT_MS = 500;

/**
 * Creates an isolated undici client. It does not follow redirects, read proxy environment
 * variables, store cookies, or request or decode compression. A CA configured for a host is trusted
 * only for that host.
 */
export function createTransport(
  options: TransportOptions,
  clock: Clock,
): Transport {
  const resolver = createCachingResolver(clock);
  const { env = {}, registryCas } = options;
  // Contexts and agents are created on first use, because loading the CAs is slow.
  const contexts = new Map<string, SecureContext>();
  const agents = new Map<string, Dispatcher>();
  const caIds = new Map([...registryCas.keys()].map((host, id) => [host, id]));
  let isClosed = false;

  function trustFor(url: URL): Trust {
    if (url.protocol !== "https:") return { hasCustomCa: false };
    const pem = settingFor(url, registryCas) ?? "";
    try {
      const context = contexts.get(pem) ?? createTrustContext(pem, env, clock);
      contexts.set(pem, context);
      return { context, hasCustomCa: pem !== "" };
    } catch (thrown) {
      throw toLoaderError(thrown, hostOf(url), "headers");
    }
  }

  async function sendBy(
    route: Route,
    request: HttpRequest,
    scope: RequestScope,
  ): Promise<HttpResponse> {
    const { url, isBulk = false } = request;
    if (isClosed)
      throw toLoaderError(
        new errors.ClientDestroyedError(),
        hostOf(url),
        "headers",
      );
    // The key need not include the proxy, because each scheme has only one. Bulk transfers have
    // their own connections, so that they cannot delay tag lookups.
    const key = [
      route.kind,
      url.protocol,
      settingFor(url, caIds),
      isBulk,
    ].join();
    const agent =
      agents.get(key) ??
      createAgent(options, resolver.lookup, route, url, trustFor);
    agents.set(key, agent);
    const { hasCustomCa } = trustFor(url);
    return await exchange(
      { agent, route, hasCustomCa },
      request,
      scope,
      clock,
      resolver,
    );
  }

  const sendRouted = withProxyRouting(sendBy, options.proxies);

  return {
    async send(request, scope) {
      const { url } = request;
      const host = hostOf(url);
      if (
        url.protocol !== "https:" &&
        !allowsPlainHttp(host, options.insecureHosts)
      ) {
        throw refuse(
          "plain-http-refused",
          `${host}: http is for localhost, 127.0.0.0/8, [::1] and the hosts in --insecure-registry only`,
        );
      }
      return await sendRouted(request, scope);
    },
    async close() {
      isClosed = true;
      await Promise.all([...agents.values()].map((agent) => agent.destroy()));
    },
  };
}

interface Trust {
  /** Absent for plain HTTP. */
  readonly context?: SecureContext;
  readonly hasCustomCa: boolean;
}

interface Client {
  readonly agent: Dispatcher;
  readonly route: Route;
  readonly hasCustomCa: boolean;
}

function createAgent(
  options: TransportOptions,
  lookup: LookupFunction,
  { kind, proxy }: Route,
  url: URL,
  trustFor: (url: URL) => Trust,
): Dispatcher {
  const idleTimeoutMs = options.idleTimeoutMs ?? IDLE_TIMEOUT_MS;
  const connectTimeoutMs = options.connectTimeoutMs ?? CONNECT_TIMEOUT_MS;
  const agent = {
    connections: MAX_CONNECTIONS_PER_ORIGIN,
    pipelining: 1,
    // The limits here, and the separate connections for bulk transfers, are designed for HTTP/1.1.
    allowH2: false,
    keepAliveMaxTimeout:
      options.maxUnusedConnectionMs ?? MAX_UNUSED_CONNECTION_MS,
    maxHeaderSize: MAX_HEADER_BYTES,
    headersTimeout: idleTimeoutMs,
    bodyTimeout: idleTimeoutMs,
  };
  const connectTo = (secureContext: SecureContext | undefined) => ({
    lookup,
    timeout: connectTimeoutMs,
    allowH2: false,
    autoSelectFamilyAttemptTimeout: ADDRESS_TIMEOUT_MS,
    // Explicit, so that NODE_TLS_REJECT_UNAUTHORIZED=0 cannot turn verification off.
    rejectUnauthorized: true,
    ...(secureContext !== undefined && { secureContext }),
  });
  const toServer = connectTo(trustFor(url).context);
  if (proxy === null) return new Agent({ ...agent, connect: toServer });
  const { context, hasCustomCa } = trustFor(proxy.url);
  const toProxy = proxyConnector(proxy, connectTo(context), hasCustomCa);
  return kind === "forward"
    ? new Agent({ ...agent, connect: toProxy })
    : createTunnel(proxy, { agent, toProxy, toServer, connectTimeoutMs });
}

async function exchange(
  { agent, route, hasCustomCa }: Client,
  request: HttpRequest,
  scope: RequestScope,
  clock: Clock,
  resolver: CachingResolver,
): Promise<HttpResponse> {
  const host = hostOf(request.url);
  const { kind, proxy } = route;
  const label =
    proxy === null ? host : `${host} through the proxy ${proxy.name}`;
  const dialUrl = proxy?.url ?? request.url;
  const watch = watchScope(scope, clock, label);
  try {
    const options = undiciRequest(request, host, watch);
    // Undici checks the signal only once it has a connection.
    const responseData = await unlessAborted(
      agent.request(
        kind === "forward"
          ? toProxyRequest(proxy, request.url, options)
          : options,
      ),
      watch.signal,
    );
    watch.phase = "body";
    const response = toResponse(request.url, responseData, watch);
    if (kind !== "forward" || response.status !== 407) return response;
    await response.discard();
    throw proxyRefusal(response.status, host, proxy);
  } catch (error) {
    watch.stop();
    const waitsFor = resolver.waitingFor(dialUrl.hostname);
    if (waitsFor !== null && errnoOf(error) === "UND_ERR_CONNECT_TIMEOUT")
      throw dnsTimeoutError(label, waitsFor, error);
    const status = refusalStatus(error);
    if (proxy !== null && status !== null)
      throw proxyRefusal(status, host, proxy, error);
    throw toLoaderError(error, label, "headers", hasCustomCa);
  }
}

function dnsTimeoutError(
  host: string,
  waitsFor: "thread" | "dns",
  cause: unknown,
): LoaderError {
  return waitsFor === "dns"
    ? refuse("registry-unreachable", `${host}: the DNS lookup timed out`, cause)
    : refuse(
        "still-resolving",
        `${host}: the DNS lookup is blocked by pending file I/O: check that the --cache-dir volume is responding`,
        cause,
      );
}

type UndiciRequest = Omit<Dispatcher.RequestOptions, "headers"> & {
  readonly headers: Record<string, string>;
};

/** Addresses a request to a proxy, with the target in absolute form. */
function toProxyRequest(
  { authorization, url }: Proxy,
  target: URL,
  request: UndiciRequest,
): UndiciRequest {
  return {
    ...request,
    origin: url.origin,
    path: `${target.origin}${request.path}`,
    headers: {
      ...request.headers,
      host: target.host,
      ...(authorization !== null && { "proxy-authorization": authorization }),
    },
  };
}

function undiciRequest(
  { method, url, headers, body }: HttpRequest,
  host: string,
  watch: ExchangeWatch,
): UndiciRequest {
  let interimResponses = 0;
  return {
    method,
    origin: url.origin,
    path: `${url.pathname}${url.search}`,
    headers: {
      ...headers,
      ...(body !== null && { "content-length": String(sizeOf(body)) }),
      "accept-encoding": "identity",
      "user-agent": "function-wasm",
    },
    body: bodyToSend(body),
    signal: watch.signal,
    onInfo: () => {
      interimResponses += 1;
      if (interimResponses > MAX_INTERIM_RESPONSES) {
        watch.abort(
          refuse(
            "answer-invalid",
            `${host}: too many responses with status 1xx`,
          ),
        );
      }
    },
  };
}

function sizeOf(body: NonNullable<HttpRequest["body"]>): number {
  return body.kind === "file" ? body.sizeBytes : body.bytes.length;
}

function toResponse(
  url: URL,
  { statusCode, headers, body }: Dispatcher.ResponseData,
  watch: ExchangeWatch,
): HttpResponse {
  body.once("close", () => watch.stop());
  // Prevent an unhandled error event when the body is unread. A reader still receives the error.
  body.on("error", () => undefined);
  const response = {
    url,
    status: statusCode,
    headers(lowerCaseName: string) {
      const values = Object.hasOwn(headers, lowerCaseName)
        ? headers[lowerCaseName]
        : undefined;
      return values === undefined ? [] : [values].flat();
    },
  };
  return {
    ...response,
    body: chunksOf(body, hostOf(url), contentLengthOf(response)),
    async discard() {
      try {
        await body.dump({
          limit: MAX_DISCARDED_BYTES,
          signal: AbortSignal.timeout(DISCARD_TIMEOUT_MS),
        });
      } catch {
        // Ignore the error: the body is destroyed even if draining fails.
      }
      await untilReusable();
    },
  };
}

async function* chunksOf(
  body: Readable,
  host: string,
  declaredBytes: number,
): AsyncGenerator<Uint8Array, void, undefined> {
  let readBytes = 0;
  try {
    for await (const chunk of body as AsyncIterable<Uint8Array>) {
      readBytes += chunk.length;
      yield chunk;
    }
    await untilReusable();
  } catch (error) {
    const failure = toLoaderError(error, host, "body");
    if (!isUnreachable(failure) || declaredBytes === 0) throw failure;
    // A failed stream never delivers its buffered bytes, so count them here.
    const receivedBytes = readBytes + body.readableLength;
    throw withDetail(
      failure,
      `received ${receivedBytes} of ${declaredBytes} bytes`,
    );
  }
}

/**
 * Undici frees a connection one event loop turn after the response ends. A request sent earlier
 * would open a new connection.
 */
function untilReusable(): Promise<void> {
  return new Promise((resolve) => setImmediate(resolve));
}
