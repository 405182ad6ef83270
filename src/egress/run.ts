import { escaped } from "../common/errors.js";
import type {
  ChargeMemory,
  Clock,
  DialRules,
  Digest,
  EgressAnswer,
  EgressRequest,
  EgressRule,
  LogFields,
  Logger,
  Metrics,
  RunEgress,
} from "../common/ports.js";
import type { AddressJudge } from "./addresses.js";
import type { Connection, Connections, Owner } from "./connections.js";
import { dial, type Dialled, type Dialler } from "./dial.js";
import { exchange, type ServerAnswer } from "./exchange.js";
import {
  EgressFailure,
  failureOf,
  outOfMemory,
  overBudget,
  RedirectFailure,
} from "./failure.js";
import { boundHeaders } from "./headers.js";
import type { RateLimit } from "./rate-limit.js";
import { type Hop, nextHop } from "./redirect.js";
import { MAX_BODY_BYTES, ResponseBody } from "./response-body.js";
import { admitByRules } from "./rules.js";
import { parseTarget, type Target } from "./target.js";
import { type Calls, withConnectTimeout } from "./time.js";

/** What one run may ask for, and in whose name. */
export interface EgressRun {
  /** Those that were granted. */
  readonly rules: readonly EgressRule[];
  readonly dial: DialRules;
  /** Of the module: its runs share a rate limit. */
  readonly digest: Digest;
  /** Gets a line for each request. */
  readonly logger: Logger;
}

/** What all runs share. */
export interface Shared {
  readonly clock: Clock;
  readonly metrics: Pick<Metrics, "egressEnded">;
  readonly calls: Calls;
  readonly dialler: Dialler;
  readonly connections: Connections;
  readonly takeToken: RateLimit;
}

/** What the operator is told of a request, as far as it came. */
interface Trace {
  readonly method: string;
  target: Target | null;
  redirectedTo: Target | null;
  dialled: Dialled | null;
}

/** Redirects that are followed count, too. */
const MAX_REQUESTS = 16;
const MAX_REDIRECTS = 5;
const MAX_LOGGED_CHARS = 512;
/** An estimate for a request in flight: its socket, TLS state, parser, and headers in both directions. */
const REQUEST_OVERHEAD_BYTES = 256 * 1024;
const READS = ["GET", "HEAD", "OPTIONS"];

/** A run's requests, which share a budget. */
export function openRun(
  { calls, clock, connections, dialler, metrics, takeToken }: Shared,
  { digest, logger, rules }: EgressRun,
  judge: AddressJudge,
): RunEgress {
  let requests = 0;

  function spendRequest(): void {
    requests += 1;
    if (requests > MAX_REQUESTS)
      throw overBudget(`a run may make ${MAX_REQUESTS} requests`);
  }

  /** Checks the request budget and the rules before it reads the body. */
  async function admit(
    { body, headers, timeouts, url }: EgressRequest,
    trace: Trace,
    charge: ChargeMemory,
  ): Promise<Hop> {
    spendRequest();
    const { method } = trace;
    const target = parseTarget(url);
    trace.target = target;
    boundHeaders(headers, "the request");
    admitByRules(rules, method, target);
    if (!charge(REQUEST_OVERHEAD_BYTES)) throw outOfMemory();
    return { target, method, headers, timeouts, body: await readBody(body) };
  }

  async function send(
    hop: Hop,
    body: ResponseBody,
    trace: Trace,
    signal: AbortSignal,
  ): Promise<ServerAnswer> {
    if (!takeToken(digest))
      throw overBudget("this module exceeded its limit of requests per minute");
    const owner = { digest, judge, origin: hop.target.url.origin };
    const answer = await sendAgain(hop, body, owner, trace, signal);
    if (answer !== null) return answer;
    const onDialled = (dialled: Dialled): void => {
      trace.dialled = dialled;
    };
    const { dialled, socket } = await withConnectTimeout(
      hop.timeouts?.connectMs,
      signal,
      (signal) => dial(dialler, judge, hop.target, signal, onDialled),
    );
    return await sendOver(
      connections.add(socket, owner, dialled),
      hop,
      body,
      signal,
    );
  }

  /**
   * Over a connection that is there. The server may have just closed it, and nobody knows what it
   * read: so this is for requests that change nothing, and `null` says to send it anew.
   */
  async function sendAgain(
    hop: Hop,
    body: ResponseBody,
    owner: Owner,
    trace: Trace,
    signal: AbortSignal,
  ): Promise<ServerAnswer | null> {
    if (!READS.includes(hop.method)) return null;
    const connection = connections.take(owner);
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
  ): Promise<ServerAnswer> {
    const answer = await exchange(connection, hop, body, signal);
    connections.keep(connection);
    return answer;
  }

  async function sendAndFollow(
    first: Hop,
    body: ResponseBody,
    trace: Trace,
    signal: AbortSignal,
  ): Promise<ServerAnswer> {
    let hop = first;
    let answer = await send(hop, body, trace, signal);
    try {
      for (let redirects = 1; ; redirects += 1) {
        const next = nextHop(hop, answer);
        if (next === null) return answer;
        if (redirects > MAX_REDIRECTS)
          throw overBudget(`there are more than ${MAX_REDIRECTS}`);
        spendRequest();
        trace.redirectedTo = next.target;
        trace.dialled = null;
        admitByRules(rules, next.method, next.target);
        answer = await send(next, body, trace, signal);
        hop = next;
      }
    } catch (thrown) {
      throw new RedirectFailure(failureOf(thrown, "it failed"));
    }
  }

  return {
    async ask(request, signal, charge): Promise<EgressAnswer> {
      const startedAtMs = clock.monotonicMs();
      const trace: Trace = {
        method: request.method.toUpperCase(),
        target: null,
        redirectedTo: null,
        dialled: null,
      };
      const log = (fields: LogFields): void => {
        // A module that goes on asking for nothing does not fill the log.
        if (requests > MAX_REQUESTS + 1) return;
        const durationMs = Math.round(clock.monotonicMs() - startedAtMs);
        logger.info(
          { ...fieldsOf(trace), ...fields, durationMs },
          "a module asked a server",
        );
      };
      const body = new ResponseBody(charge);
      try {
        const hop = await admit(request, trace, charge);
        const perform =
          request.followRedirects === false ? send : sendAndFollow;
        const answer = await calls.run(
          signal,
          (signal) => perform(hop, body, trace, signal),
          request.timeoutMs,
        );
        metrics.egressEnded("ok");
        log({ status: answer.status, bytes: answer.body.length });
        return { kind: "answer", ...answer, release: () => body.release() };
      } catch (thrown) {
        body.release();
        const failure = failureOf(thrown, "the request failed");
        const { message, outcome, summary, timeout } = failure;
        metrics.egressEnded(outcome);
        log({ outcome, reason: message });
        return {
          kind: "refused",
          error: `sandbox.egress: ${message}`,
          summary: `sandbox.egress: ${summary}`,
          afterRedirect: failure instanceof RedirectFailure,
          ...(timeout !== undefined && { timeout }),
        };
      }
    },
  };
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

/** Nothing of queries, headers and bodies: they hold secrets. */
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
