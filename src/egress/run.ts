import pLimit from "p-limit";

import { escaped } from "../common/errors.js";
import type {
  ChargeMemory,
  Clock,
  DialRules,
  Digest,
  EgressResult,
  EgressRequest,
  EgressRule,
  EnvVariable,
  FindEgressForbid,
  LogFields,
  Logger,
  Metrics,
  RunEgress,
} from "../common/ports.js";
import type { AddressFilter } from "./connections/addresses.js";
import type {
  Connection,
  ConnectionPool,
  PoolKey,
} from "./connections/connections.js";
import { dial, type Dialled, type Dialler } from "./connections/dial.js";
import { exchange, type HttpResponse } from "./exchange.js";
import {
  EgressFailure,
  failureOf,
  isUntrustedCa,
  outOfMemory,
  overBudget,
  RedirectFailure,
} from "./failure.js";
import { createForbidCheck, type ForbidCheck } from "./forbids.js";
import { checkHeaderLimits, isManual, withoutHeaders } from "./headers.js";
import type { RateLimit } from "./rate-limit.js";
import { type Hop, nextHop } from "./redirect.js";
import { MAX_BODY_BYTES, ResponseBody } from "./response-body.js";
import { admitByRules } from "./rules.js";
import { caVariable, proxyVariableFor } from "./step-variables.js";
import { parseTarget, type Target } from "./target.js";
import {
  type InFlightRequests,
  type PauseTimeout,
  withConnectTimeout,
} from "./timeouts.js";

/** The egress grant and identity of one run. */
export interface EgressRun {
  /** The granted rules. */
  readonly rules: readonly EgressRule[];
  readonly dial: DialRules;
  /** Absent if no policy has a `forbid` for egress. */
  readonly findForbid?: FindEgressForbid | undefined;
  /** The module's digest. All runs of a module share one rate limit. */
  readonly digest: Digest;
  /** Runs with equal keys have one share of the DNS lookups. */
  readonly dnsKey: string;
  /** The module's variables. They only explain failures. */
  readonly env?: readonly EnvVariable[];
  /** Whether a tenant chose the module. */
  readonly isTenant: boolean;
  /** Receives an audit line for each request. */
  readonly logger: Logger;
}

/** State shared by all runs. */
export interface SharedEgress {
  readonly clock: Clock;
  readonly metrics: Pick<Metrics, "egressEnded">;
  readonly calls: InFlightRequests;
  readonly dialler: Dialler;
  readonly connections: ConnectionPool;
  readonly takeToken: RateLimit;
  /** The maximum number of requests per run, including redirects that are followed. */
  readonly maxRequests: number;
}

/** The audit log data of a request, filled in as the request progresses. */
interface Trace {
  readonly method: string;
  target: Target | null;
  redirectedTo: Target | null;
  dialled: Dialled | null;
}

/** `--egress-max-requests` can lower a tenant's limit, but not raise it. */
const MAX_TENANT_REQUESTS = 16;
/**
 * Further requests of a run are queued. Sockets and TLS handshakes are shared by all runs, so a
 * higher request limit must not give a run more of them.
 */
const MAX_CONCURRENT_REQUESTS = 16;
const MAX_REDIRECTS = 5;
const MAX_LOGGED_CHARS = 512;
/**
 * The estimated memory of a request in flight: its socket, TLS state, parser, and headers in both
 * directions.
 */
const REQUEST_OVERHEAD_BYTES = 256 * 1024;
/** The estimated memory of a queued request, and of each of its headers, apart from their text. */
const QUEUED_REQUEST_BYTES = 4 * 1024;
const QUEUED_HEADER_BYTES = 128;
const SAFE_METHODS = ["GET", "HEAD", "OPTIONS"];

/** Creates the HTTP client for one run. Its requests share one budget. */
export function openRun(
  shared: SharedEgress,
  { findForbid, logger, ...run }: EgressRun,
  addressFilter: AddressFilter,
): RunEgress {
  const send = createSender(shared, run, addressFilter);
  const checkForbids = findForbid && createForbidCheck(findForbid);
  return {
    send: (request, signal, charge) =>
      send(request, signal, charge, logger, checkForbids),
  };
}

type Sender = (
  ...args: [
    ...Parameters<RunEgress["send"]>,
    logger: Logger,
    checkForbids: ForbidCheck | undefined,
  ]
) => Promise<EgressResult>;

/**
 * A pooled connection keeps this function's closures after the run. None of them may refer to the
 * logger, which holds the run's request in order to redact its secrets, or to the policy check, which
 * holds the request's scope.
 */
function createSender(
  shared: SharedEgress,
  {
    digest,
    dnsKey,
    env = [],
    isTenant,
    rules,
  }: Omit<EgressRun, "findForbid" | "logger">,
  addressFilter: AddressFilter,
): Sender {
  const { calls, clock, connections, metrics, takeToken } = shared;
  const dialler: Dialler = {
    ...shared.dialler,
    findAddresses: (host) => shared.dialler.findAddresses(host, dnsKey),
  };
  const maxRequests = isTenant
    ? Math.min(shared.maxRequests, MAX_TENANT_REQUESTS)
    : shared.maxRequests;
  const enqueue = pLimit(MAX_CONCURRENT_REQUESTS);
  let requests = 0;

  function spendRequest(): void {
    requests += 1;
    if (requests <= maxRequests) return;
    const hint = isTenant
      ? ""
      : ": the operator can raise the limit with --egress-max-requests";
    throw overBudget(`a run may make ${maxRequests} requests${hint}`);
  }

  /** Checks the request budget and the rules before it reads the body. */
  async function admit(
    request: EgressRequest,
    trace: Trace,
    charge: ChargeMemory,
  ): Promise<{ readonly hop: Hop; readonly rule: EgressRule }> {
    const { body, headers, timeouts, url } = request;
    spendRequest();
    const { method } = trace;
    const target = parseTarget(url);
    trace.target = target;
    checkHeaderLimits(headers, "the request");
    const rule = admitByRules(rules, method, target);
    if (charge(queuedBytes(request)) === false) throw outOfMemory();
    const bytes = await readBody(body);
    return { hop: { target, method, headers, timeouts, body: bytes }, rule };
  }

  async function send(
    hop: Hop,
    body: ResponseBody,
    trace: Trace,
    signal: AbortSignal,
  ): Promise<HttpResponse> {
    if (!takeToken(digest))
      throw overBudget(
        "this module exceeded its limit of requests per minute (--egress-rate-limit-per-minute)",
      );
    const poolKey = { digest, addressFilter, origin: hop.target.url.origin };
    const response = await sendPooled(hop, body, poolKey, trace, signal);
    if (response !== null) return response;
    const onDialled = (dialled: Dialled): void => {
      trace.dialled = dialled;
    };
    const { dialled, socket } = await withConnectTimeout(
      hop.timeouts?.connectMs,
      signal,
      (signal) => dial(dialler, addressFilter, hop.target, signal, onDialled),
    );
    return await sendOver(
      connections.add(socket, poolKey, dialled),
      hop,
      body,
      signal,
    );
  }

  /**
   * Sends a request over a pooled connection. Only safe methods qualify, because the server may
   * have just closed the connection after reading the request. Resolves to `null` if a new
   * connection is needed.
   */
  async function sendPooled(
    hop: Hop,
    body: ResponseBody,
    poolKey: PoolKey,
    trace: Trace,
    signal: AbortSignal,
  ): Promise<HttpResponse | null> {
    if (!SAFE_METHODS.includes(hop.method)) return null;
    const connection = connections.take(poolKey);
    if (connection === undefined) return null;
    trace.dialled = connection.dialled;
    try {
      return await sendOver(connection, hop, body, signal);
    } catch (thrown) {
      const failure = failureOf(thrown, "the request failed");
      if (failure.outcome !== "error" || signal.aborted) throw failure;
      trace.dialled = null;
      return null;
    }
  }

  async function sendOver(
    connection: Connection,
    hop: Hop,
    body: ResponseBody,
    signal: AbortSignal,
  ): Promise<HttpResponse> {
    const response = await exchange(connection, hop, body, signal);
    connections.keep(connection);
    return response;
  }

  async function sendAndFollow(
    first: Hop,
    body: ResponseBody,
    trace: Trace,
    signal: AbortSignal,
    checkForbids: ForbidCheck | undefined,
  ): Promise<HttpResponse> {
    // A module that leaves redirects to the runtime may have no decompressor either.
    const headers = withoutHeaders(first.headers, ["accept-encoding"]);
    let hop = { ...first, headers };
    let response = await send(hop, body, trace, signal);
    try {
      for (let redirects = 1; ; redirects += 1) {
        const next = nextHop(hop, response);
        if (next === null) return response;
        if (redirects > MAX_REDIRECTS)
          throw overBudget(`more than ${MAX_REDIRECTS} redirects`);
        spendRequest();
        trace.redirectedTo = next.target;
        trace.dialled = null;
        const rule = admitByRules(rules, next.method, next.target);
        if (checkForbids) await checkForbids(rule, next, signal);
        response = await send(next, body, trace, signal);
        hop = next;
      }
    } catch (thrown) {
      throw new RedirectFailure(failureOf(thrown, "it failed"));
    }
  }

  /** Names a variable with which a pod could have connected, as the end of an error message. */
  function ignoredVariableHint(failure: EgressFailure, trace: Trace): string {
    const ca = isUntrustedCa(failure.cause) ? caVariable(env) : undefined;
    if (ca !== undefined) return `; ${ca} has no effect in a module`;
    const target = trace.redirectedTo ?? trace.target;
    const isUnreachable =
      trace.dialled === null && failure.outcome !== "refused";
    if (target === null || !isUnreachable || dialler.proxy !== null) return "";
    const proxy = proxyVariableFor(target.url, env);
    if (proxy === undefined) return "";
    return `; ${proxy} has no effect in a module: the operator can set --egress-proxy`;
  }

  return async (request, signal, charge, logger, checkForbids) => {
    const startedAtMs = clock.monotonicMs();
    const trace: Trace = {
      method: request.method.toUpperCase(),
      target: null,
      redirectedTo: null,
      dialled: null,
    };
    // Only the first request over the limit is logged, so that a looping module cannot flood the
    // log. This is decided now, because later requests must not hide one that is in flight.
    const isLogged = requests <= maxRequests;
    const log = (to: Logger, fields: LogFields): void => {
      if (!isLogged) return;
      const durationMs = Math.round(clock.monotonicMs() - startedAtMs);
      to.info({ ...fieldsOf(trace), ...fields, durationMs }, "egress request");
    };
    const body = new ResponseBody(charge);
    try {
      const { hop, rule } = await admit(request, trace, charge);
      const follows =
        request.followRedirects !== false && !isManual(hop.headers);
      const start = async (
        signal: AbortSignal,
        pauseTimeout: PauseTimeout,
      ): Promise<HttpResponse> => {
        body.onWait = pauseTimeout;
        if (charge(REQUEST_OVERHEAD_BYTES - queuedBytes(request)) === false)
          throw outOfMemory();
        if (checkForbids) await checkForbids(rule, hop, signal);
        return await (follows
          ? sendAndFollow(hop, body, trace, signal, checkForbids)
          : send(hop, body, trace, signal));
      };
      // A request is queued with its body, so it never waits for one that the module has not
      // finished. Its timeout starts when it leaves the queue, and stops while it waits for memory.
      const response = await enqueue(() =>
        calls.run(signal, start, request.timeoutMs),
      );
      metrics.egressEnded("ok");
      log(logger, { status: response.status, bytes: response.body.length });
      return { kind: "response", ...response, release: () => body.release() };
    } catch (thrown) {
      body.release();
      const failure = failureOf(thrown, "the request failed");
      const { message, outcome, summary, timeout } = failure;
      const hint = ignoredVariableHint(failure, trace);
      metrics.egressEnded(outcome);
      log(logger, { outcome, reason: message });
      return {
        kind: "refused",
        error: `sandbox.egress: ${message}${hint}`,
        summary: `sandbox.egress: ${summary}${hint}`,
        afterRedirect: failure instanceof RedirectFailure,
        ...((failure.isDenial || hint !== "") && { isDenial: true }),
        ...(timeout !== undefined && { timeout }),
      };
    }
  };
}

/** The part of {@link REQUEST_OVERHEAD_BYTES} that a request holds before it is sent. */
function queuedBytes({ headers, url }: EgressRequest): number {
  const bytes = headers.reduce(
    (sum, [name, value]) =>
      sum + QUEUED_HEADER_BYTES + name.length + value.length,
    QUEUED_REQUEST_BYTES + url.length,
  );
  return Math.min(bytes, REQUEST_OVERHEAD_BYTES);
}

async function readBody(source: EgressRequest["body"]): Promise<Uint8Array> {
  const body = typeof source === "function" ? await source() : source;
  if (body === null)
    throw new EgressFailure(
      "error",
      "the module did not finish the request body",
    );
  if (body.length > MAX_BODY_BYTES)
    throw overBudget(`the request is larger than ${MAX_BODY_BYTES} bytes`);
  return body;
}

/** Omits the query string, headers and bodies, which may contain secrets. */
function fieldsOf({ dialled, method, redirectedTo, target }: Trace): LogFields {
  return {
    method: escaped(method, 20),
    ...(target !== null && {
      host: target.url.host,
      path: escaped(target.url.pathname, MAX_LOGGED_CHARS),
    }),
    ...(redirectedTo !== null && {
      redirectedTo: escaped(
        `${redirectedTo.url.origin}${redirectedTo.url.pathname}`,
        MAX_LOGGED_CHARS,
      ),
    }),
    ...(dialled !== null && {
      ...(dialled.address !== null && { address: dialled.address }),
      ...(dialled.proxy !== null && { proxy: dialled.proxy.name }),
      ...(dialled.decidedBy !== null && { addressBy: dialled.decidedBy }),
    }),
  };
}
