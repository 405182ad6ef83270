import { escaped } from "../../common/errors.js";
import {
  type LoaderError,
  type LoaderErrorCode,
  refuse,
  withDetail,
  withRedirect,
} from "../error.js";
import { readStart } from "./bounded-body.js";
import { isOutage } from "./outage.js";
import { retryAfterOf } from "./retry-after.js";
import type { HttpResponse } from "./transport.js";

const MAX_QUOTED_BYTES = 4 * 1024;

const REASON_PHRASES: ReadonlyMap<number, string> = new Map([
  [204, "No Content"],
  [400, "Bad Request"],
  [401, "Unauthorized"],
  [403, "Forbidden"],
  [404, "Not Found"],
  [405, "Method Not Allowed"],
  [406, "Not Acceptable"],
  [408, "Request Timeout"],
  [410, "Gone"],
  [429, "Too Many Requests"],
  [500, "Internal Server Error"],
  [502, "Bad Gateway"],
  [503, "Service Unavailable"],
  [504, "Gateway Timeout"],
]);

/**
 * Converts an unexpected HTTP status to an error: registry-auth-failed for 401 and 403,
 * module-not-found for 404, registry-unreachable for an outage, and registry-refused
 * otherwise. Reads at most 4 KiB of the body and discards the rest. An unreadable body is not
 * quoted.
 * @param prefix the start of the message, such as the host
 * @param quoteBody returns a sanitized excerpt of the body for the error's detail, or "" for none
 */
export async function statusError(
  response: HttpResponse,
  prefix: string,
  quoteBody: (start: Uint8Array) => string,
): Promise<LoaderError> {
  const { status } = response;
  const quote = quoteBody(await readBodyStart(response));
  const code = (await isOutage(status))
    ? "registry-unreachable"
    : refusalCode(status);
  const name = REASON_PHRASES.get(status);
  const reason = `${prefix}: HTTP ${status}${name === undefined ? "" : ` ${name}`}`;
  const wait =
    code === "registry-unreachable" ? describeRetryAfter(response) : "";
  return withDetail(refuse(code, reason), quote, wait);
}

/**
 * Like {@link statusError}, for a request that may have been redirected. Never quotes a
 * cross-origin body, because that server may be reachable only from this machine.
 */
export async function statusErrorAfterRedirects(
  response: HttpResponse,
  requestUrl: URL,
  quoteBody: (start: Uint8Array) => string,
): Promise<LoaderError> {
  const prefix = escaped(requestUrl.host);
  if (response.url.origin === requestUrl.origin)
    return await statusError(response, prefix, quoteBody);
  return withRedirect(
    await statusError(
      response,
      `${prefix} redirected to another server`,
      () => "",
    ),
    escaped(response.url.host),
  );
}

async function readBodyStart(response: HttpResponse): Promise<Uint8Array> {
  try {
    return await readStart(response, MAX_QUOTED_BYTES);
  } catch {
    return new Uint8Array();
  } finally {
    await response.discard();
  }
}

function refusalCode(status: number): LoaderErrorCode {
  if (status === 401 || status === 403) return "registry-auth-failed";
  if (status === 404) return "module-not-found";
  return "registry-refused";
}

function describeRetryAfter(response: HttpResponse): string {
  const retryAfter = retryAfterOf(response);
  if (retryAfter === null) return "";
  return retryAfter.kind === "delay"
    ? `Retry-After: ${retryAfter.delayMs / 1_000} s`
    : `Retry-After: ${new Date(retryAfter.atMs).toISOString()}`;
}
