import type { FindEgressForbid } from "../../common/ports.js";
import { forbidsEgress } from "../cedar/rules/response-rules.js";
import { type Layer, modeOf } from "./layer.js";

/**
 * Returns the check of each HTTP request against the `forbid` rules of both layers; undefined if
 * they have none. A granted egress rule covers many hosts and paths, and a `forbid` may select some.
 */
export function egressForbidsOf(
  composition: Layer | null,
  operator: Layer,
): FindEgressForbid | undefined {
  const checks = [
    {
      name: "the compositionPolicy",
      layer: composition,
      mode: composition && modeOf(composition.policy, "grantEgress"),
    },
    {
      name: "the operator policy (--sandbox-policy-file)",
      layer: operator,
      mode: "allow-list" as const,
    },
  ].flatMap(({ layer, mode, name }) =>
    layer && mode && forbidsEgress(layer.policy.responseRules)
      ? [{ layer, mode, name }]
      : [],
  );
  if (checks.length === 0) return undefined;

  return async (rule, { host, method, path }, signal) => {
    for (const { layer, mode, name } of checks) {
      const { forbidsEgressByPath } = layer.policy.responseRules;
      // The grant has already decided this request.
      if (host === rule.host && !forbidsEgressByPath) continue;
      const request = {
        action: "grantEgress",
        host: rule.host,
        method,
        path: rule.pathPrefix,
        scheme: rule.scheme,
        port: rule.port,
        // If no rule reads the path, all requests to a host share one cached decision.
        sent: { host, path: forbidsEgressByPath ? path : "/" },
      } as const;
      if (!(await layer.permits(request, mode, signal))) return name;
    }
    return null;
  };
}
