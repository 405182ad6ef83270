import type { LookupFunction } from "node:net";
import type { Readable } from "node:stream";
import type { SecureContext } from "node:tls";
import { Agent, type Dispatcher } from "undici";
import type { Clock, RequestScope } from "../../common/ports.js";
import { trustAdditionalCas } from "../../util/trusted-cas.js";
import { errnoOf } from "../../common/errors.js";
import {
  isUnreachable,
  type LoaderError,
  refuse,
  withDetail,
} from "../error.js";
import { allowsPlainHttp, hostOf, settingFor } from "../reference/host.js";
import { contentLengthOf } from "./bounded-body.js";
import { type ExchangeWatch, watchScope } from "./exchange-watch.js";
import { failureOf } from "./failure.js";
import { createNames, type Names } from "./lookup.js";
import { type Proxies, type Proxy, unusableText } from "../../util/proxies.js";
import { bodyToSend } from "./request-body.js";
import type { HttpRequest, HttpResponse, Transport } from "./transport.js";
import { createTunnel, refusalByProxy } from "./tunnel.js";

/** Whom the client trusts, and for how long it waits. */
export interface TransportOptions {
  /** Hosts that http may be spoken to, each `host` or `host:port` as parseHost writes the host. */
  readonly insecureHosts: readonly string[];
  /** PEM text by `host` or `host:port`: CAs trusted for that host besides those that come with Node. */
  readonly registryCas: ReadonlyMap<string, string>;
  /** What is asked through a proxy; nothing by default. */
  readonly proxies?: Proxies;
  /** How long a connected server may say nothing, 30 s by default; exact to a second. */
  readonly idleTimeoutMs?: number;
  /** How long a connection may take, with DNS and TLS, 4 s by default; exact to a second. */
  readonly connectTimeoutMs?: number;
  /**
   * How long a connection is kept that nobody uses, even when the server wants it to be longer, 10 s
   * by default: each costs memory and a handle, and a server may have any number of names.
   */
  readonly maxUnusedConnectionMs?: number;
}

const IDLE_TIMEOUT_MS = 30_000;
const CONNECT_TIMEOUT_MS = 4_000;
/**
 * How long one address of a host is tried before the next. With the 250 ms that are Node's default, a
 * server on another continent is not reached, unless its last address happens to be one that works.
 */
const ADDRESS_TIMEOUT_MS = 1_000;
const MAX_UNUSED_CONNECTION_MS = 10_000;
const MAX_HEADER_BYTES = 64 * 1024;
const MAX_CONNECTIONS_PER_ORIGIN = 16;
/** A server may send status 1xx as often as it likes, and each starts the wait for headers anew. */
const MAX_INTERIM_ANSWERS = 8;
/** What is read of an unwanted body to keep its connection, and how long that may take. */
const MAX_DISCARDED_BYTES = 64 * 1024;
const DISCARD_TIMEOUT_MS = 500;

/**
 * A client of its own over undici: it follows no redirect, reads no variable, keeps no
 * cookie, and asks for, and undoes, no compression. A CA of one host is trusted for that host only.
 */
export function createTransport(
  options: TransportOptions,
  clock: Clock,
): Transport {
  const names = createNames(clock);
  const contexts = new Map(
    [...options.registryCas].map(([host, pem]) => [
      host,
      trustAdditionalCas(pem),
    ]),
  );
  const direct = createRoute(null);
  const tunnels = new Map<Proxy, Route>();

  function createRoute(proxy: Proxy | null): Route {
    const create = (context?: SecureContext): Agents => {
      const made = () =>
        createAgent(options, names.lookup, context, proxy, contexts);
      return { quick: made(), bulk: made() };
    };
    const special = new Map(
      [...contexts].map(([host, context]) => [host, create(context)]),
    );
    return { general: create(), special };
  }

  function routeThrough(proxy: Proxy): Route {
    const known = tunnels.get(proxy);
    if (known !== undefined) return known;
    const made = createRoute(proxy);
    tunnels.set(proxy, made);
    return made;
  }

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
      const proxy = proxyFor(url, options.proxies);
      const route = proxy === null ? direct : routeThrough(proxy);
      const { bulk, quick } = settingFor(url, route.special) ?? route.general;
      const agent = request.isBulk === true ? bulk : quick;
      return await exchange(agent, proxy, request, scope, clock, names);
    },
    async close() {
      const agents = [direct, ...tunnels.values()]
        .flatMap(({ general, special }) => [general, ...special.values()])
        .flatMap(({ bulk, quick }) => [bulk, quick]);
      await Promise.all(agents.map((agent) => agent.destroy()));
    },
  };
}

/** Whoever reads slowly, or sends slowly, keeps nobody from asking what a tag leads to. */
interface Agents {
  readonly quick: Dispatcher;
  readonly bulk: Dispatcher;
}

/** The ways to all servers, through one proxy or none. */
interface Route {
  readonly general: Agents;
  /** For the hosts that have certificate authorities of their own. */
  readonly special: ReadonlyMap<string, Agents>;
}

function proxyFor(url: URL, proxies: Proxies | undefined): Proxy | null {
  const way = proxies?.wayTo(url) ?? { kind: "direct" };
  switch (way.kind) {
    case "direct":
      return null;
    case "proxy":
      return way.proxy;
    case "unusable":
      throw refuse(
        "registry-unreachable",
        `${hostOf(url)}: ${unusableText(way.variable)}`,
      );
  }
}

/** @param context with what is trusted besides what comes with Node; `contexts` has that of the proxy */
function createAgent(
  options: TransportOptions,
  lookup: LookupFunction,
  context: SecureContext | undefined,
  proxy: Proxy | null,
  contexts: ReadonlyMap<string, SecureContext>,
): Dispatcher {
  const idleTimeoutMs = options.idleTimeoutMs ?? IDLE_TIMEOUT_MS;
  const connectTimeoutMs = options.connectTimeoutMs ?? CONNECT_TIMEOUT_MS;
  const agent = {
    connections: MAX_CONNECTIONS_PER_ORIGIN,
    pipelining: 1,
    keepAliveMaxTimeout:
      options.maxUnusedConnectionMs ?? MAX_UNUSED_CONNECTION_MS,
    maxHeaderSize: MAX_HEADER_BYTES,
    headersTimeout: idleTimeoutMs,
    bodyTimeout: idleTimeoutMs,
  };
  const connectTo = (secureContext: SecureContext | undefined) => ({
    lookup,
    timeout: connectTimeoutMs,
    autoSelectFamilyAttemptTimeout: ADDRESS_TIMEOUT_MS,
    // Else NODE_TLS_REJECT_UNAUTHORIZED=0 would turn verification off.
    rejectUnauthorized: true,
    ...(secureContext !== undefined && { secureContext }),
  });
  return proxy === null
    ? new Agent({ ...agent, connect: connectTo(context) })
    : createTunnel(proxy, {
        agent,
        toProxy: connectTo(settingFor(proxy.url, contexts)),
        toServer: connectTo(context),
        connectTimeoutMs,
      });
}

async function exchange(
  agent: Dispatcher,
  proxy: Proxy | null,
  request: HttpRequest,
  scope: RequestScope,
  clock: Clock,
  names: Names,
): Promise<HttpResponse> {
  const host = hostOf(request.url);
  const who = proxy === null ? host : `${host} through the proxy ${proxy.name}`;
  const dialled = proxy?.url ?? request.url;
  const watch = watchScope(scope, clock, who);
  try {
    const answer = await unlessAborted(
      agent.request(undiciRequest(request, host, watch)),
      watch.signal,
    );
    watch.phase = "body";
    return toResponse(request.url, answer, watch);
  } catch (error) {
    watch.stop();
    const waitsFor = names.waitingFor(dialled.hostname);
    if (waitsFor !== null && errnoOf(error) === "UND_ERR_CONNECT_TIMEOUT")
      throw unresolved(who, waitsFor, error);
    const refusal = proxy && refusalByProxy(error, host, proxy);
    throw refusal ?? failureOf(error, who, "headers");
  }
}

function unresolved(
  host: string,
  waitsFor: "thread" | "answer",
  cause: unknown,
): LoaderError {
  return waitsFor === "answer"
    ? refuse(
        "registry-unreachable",
        `${host}: the name was not resolved in time`,
        cause,
      )
    : refuse(
        "still-resolving",
        `${host}: the DNS lookup is blocked by pending file I/O: check that the --cache-dir volume is responding`,
        cause,
      );
}

function undiciRequest(
  { method, url, headers, body }: HttpRequest,
  host: string,
  watch: ExchangeWatch,
): Dispatcher.RequestOptions {
  let interimAnswers = 0;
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
      interimAnswers += 1;
      if (interimAnswers > MAX_INTERIM_ANSWERS) {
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

/** Undici looks at the signal when there is a connection only. */
async function unlessAborted<T>(
  result: Promise<T>,
  signal: AbortSignal,
): Promise<T> {
  let leave = (): void => undefined;
  const aborted = new Promise<never>((_, reject) => {
    leave = () => reject(signal.reason as Error);
    signal.addEventListener("abort", leave);
  });
  try {
    return await Promise.race([result, aborted]);
  } finally {
    signal.removeEventListener("abort", leave);
  }
}

function toResponse(
  url: URL,
  { statusCode, headers, body }: Dispatcher.ResponseData,
  watch: ExchangeWatch,
): HttpResponse {
  body.once("close", () => watch.stop());
  // The one who reads the body is told; nobody may be reading it.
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
        // It is gone, which is what was wanted.
      }
      await untilReusable();
    },
  };
}

async function* chunksOf(
  body: Readable,
  host: string,
  announcedBytes: number,
): AsyncGenerator<Uint8Array, void, undefined> {
  let readBytes = 0;
  try {
    for await (const chunk of body as AsyncIterable<Uint8Array>) {
      readBytes += chunk.length;
      yield chunk;
    }
    await untilReusable();
  } catch (error) {
    const failure = failureOf(error, host, "body");
    if (!isUnreachable(failure) || announcedBytes === 0) throw failure;
    // A stream that fails keeps to itself what nobody has read yet.
    const cameBytes = readBytes + body.readableLength;
    throw withDetail(
      failure,
      `received ${cameBytes} of ${announcedBytes} bytes`,
    );
  }
}

/**
 * Undici takes a connection for free one turn after its answer has ended; whoever asks the next thing
 * before would pay for another connection.
 */
function untilReusable(): Promise<void> {
  return new Promise((resolve) => setImmediate(resolve));
}
