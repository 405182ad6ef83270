/**
 * Decides whether a response means an outage, which alone allows the use of stale data.
 * `docs/failure-handling.md` has the same rule as a table. See `failure.ts` for requests that get
 * no response.
 */
import { isUnreachable, refuse } from "../error.js";
import { peek, readStart } from "./bounded-body.js";
import type { HttpResponse } from "./transport.js";

/** A registry or token server. While it is down, a proxy may respond in its place. */
export interface Service {
  /** Whether a complete, short body is recognizably the service's own response to the request. */
  isOwnBody(body: Buffer): boolean;
  /** Requests the service's base endpoint, without a repository or a credential. */
  ping(): Promise<HttpResponse>;
}

const SAMPLE_BYTES = 4 * 1024;
/** The error format of the OCI distribution API. */
const ERROR_LIST = /^\s*\{.*"errors"\s*:\s*\[/su;
/** The usual bodies of `/v2/`. Quay sends `true`. */
const EMPTY_BODY = /^(?:\{\s*\}|true|null)?$/u;

/**
 * A proxy responds alike on every path, so a 404 or a page is an outage only if the base endpoint
 * confirms it. Every other doubtful response is not an outage. Never rejects.
 * @param body the start of the body
 * @param service if absent, as for a web server, only the status is evaluated
 */
export async function isOutage(
  status: number,
  body: Buffer = Buffer.alloc(0),
  service?: Service,
): Promise<boolean> {
  if (status === 408 || status === 429 || (status >= 500 && status <= 599))
    return true;
  if (service === undefined || !mayBeFromProxy(status)) return false;
  const isLongContent = status === 200 && body.length >= SAMPLE_BYTES;
  if (isLongContent ? !isHtml(body) : service.isOwnBody(body)) return false;
  if (ERROR_LIST.test(body.toString())) return false;
  try {
    const base = await service.ping();
    const baseBody = Buffer.from(await readStart(base, SAMPLE_BYTES));
    if (ERROR_LIST.test(baseBody.toString())) return false;
    if (base.status === 200)
      return status === 200 && isSamePage(body, baseBody);
    return base.status === 404 || (await isOutage(base.status));
  } catch (thrown) {
    return isUnreachable(thrown);
  }
}

/**
 * Returns the response, with its whole body, unless a proxy sent it in place of the service.
 * @throws LoaderError registry-unreachable with `reason`, and any error from reading a 200's body
 */
export async function rejectProxyResponse(
  received: HttpResponse,
  service: Service,
  reason: string,
): Promise<HttpResponse> {
  const { status } = received;
  if (!mayBeFromProxy(status)) return received;
  const { response, start } = await peek(received, SAMPLE_BYTES).catch(
    (thrown: unknown) => {
      if (status === 200) throw thrown;
      // A 404 may be a refusal even if its body is cut off.
      return { response: received, start: Buffer.alloc(0) };
    },
  );
  if (!(await isOutage(status, start, service))) return response;
  await response.discard();
  throw refuse("registry-unreachable", reason);
}

function mayBeFromProxy(status: number): boolean {
  return status === 200 || status === 404;
}

function isHtml(body: Buffer): boolean {
  return body.toString().trimStart().startsWith("<");
}

/** Most words must match, but not all, because a page may contain a path, time or request ID. */
function isSamePage(body: Buffer, baseBody: Buffer): boolean {
  if (isHtml(body)) return isHtml(baseBody);
  if (EMPTY_BODY.test(body.toString().trim())) return false;
  const wordsOf = (page: Buffer) =>
    page.toString().match(/[^\s"{}:,]+/gu) ?? [];
  const [words, baseWords] = [new Set(wordsOf(body)), wordsOf(baseBody)];
  return (
    2 * baseWords.filter((word) => words.has(word)).length > baseWords.length
  );
}
