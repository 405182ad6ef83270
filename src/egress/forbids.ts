import pLimit from "p-limit";

import type { EgressRule, FindEgressForbid } from "../common/ports.js";
import { asDenial, asInPod, EgressFailure, refused } from "./failure.js";
import type { Hop } from "./redirect.js";
import { aboutHost } from "./target.js";

/** Cedar's time grows with the length of both. No DNS name is longer. */
const MAX_HOST_CHARS = 253;
const MAX_PATH_CHARS = 8 * 1024;

/**
 * Checks a request that `rule` admits against the policies' `forbid` rules.
 * @throws EgressFailure if one applies, if there is no decision, or if `signal` is aborted
 */
export type ForbidCheck = (
  rule: EgressRule,
  hop: Hop,
  signal: AbortSignal,
) => Promise<void>;

/**
 * Creates the check for one run. It evaluates one request at a time, so that a run has at most one
 * job in the policy engine's queue, which all tenants share. That job ends with its request.
 */
export function createForbidCheck(findForbid: FindEgressForbid): ForbidCheck {
  const enqueue = pLimit(1);
  return async (rule, { method, target }, signal) => {
    const { host, url } = target;
    if (host.length > MAX_HOST_CHARS)
      throw asInPod(
        refused(`the host is longer than ${MAX_HOST_CHARS} characters`),
      );
    if (url.pathname.length > MAX_PATH_CHARS)
      throw refused(
        `the encoded path is longer than ${MAX_PATH_CHARS} characters`,
      );
    const policy = await enqueue(async () => {
      signal.throwIfAborted();
      const request = { host, method, path: url.pathname };
      return await findForbid(rule, request, signal).catch(
        (thrown: unknown) => {
          signal.throwIfAborted();
          const message = "the policy engine could not evaluate the request";
          throw asDenial(new EgressFailure("error", message, thrown));
        },
      );
    });
    signal.throwIfAborted();
    if (policy === null) return;
    throw refused(
      aboutHost(
        target,
        (name) =>
          `${policy} forbids this request to ${name}: to allow it, narrow that policy's forbid rule for grantEgress`,
      ),
    );
  };
}
