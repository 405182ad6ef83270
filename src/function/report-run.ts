/** Reports how a module's run ended: in the log, and in warnings for the XR's owner. */
import type { Denial } from "../common/denials.js";
import type { EgressRule, Logger, RequestFailure } from "../common/ports.js";
import { egressDetail, egressNote } from "../engine/index.js";
import type { ResolvedModule } from "../loader/index.js";
import { isFixableByClaimAuthor } from "./claim-warning.js";
import { withLeadingWarning } from "./response/response.js";
import { redactingLogger } from "./secrets/redacting-logger.js";
import type { RunSecrets } from "./secrets/request-secrets.js";
import type { StepCall } from "./step-call.js";

interface ResolvedCall {
  readonly call: StepCall;
  readonly found: ResolvedModule;
}

/** A run that ended with a response. */
export interface FinishedRun extends RunSecrets {
  /** The call's logger, which redacts the run's secrets. */
  readonly logger: Logger;
  readonly response: Uint8Array;
  readonly egressFailures: readonly RequestFailure[];
  readonly denials: readonly Denial[];
}

/** A host that a rule names is no secret, and the audit log needs it even if all else is withheld. */
export function runLogger(
  logger: Logger,
  rules: readonly EgressRule[],
  redact: RunSecrets["redact"],
): Logger {
  const isHost = (text: string) =>
    rules.some(({ host, port }) => text === host || text === `${host}:${port}`);
  return redactingLogger(logger, (text) =>
    isHost(text) ? text : redact(text),
  );
}

/** Logs a module's own fatal result, and returns its response with the runtime's warnings about it. */
export function reportFatalResult(
  { call: { step, xr }, found }: ResolvedCall,
  { egressFailures, hasSecrets, logger }: FinishedRun,
  reason: string,
  response: Uint8Array,
): Uint8Array {
  const { description, digest } = found.module;
  const detail = egressDetail(egressFailures, reason);
  logger.warn(
    {
      digest,
      module: description,
      reason,
      ...(detail !== undefined && { detail }),
    },
    "the module returned a fatal result",
  );
  const isForClaim = isFixableByClaimAuthor(null, step.input, xr);
  if (!isForClaim && detail === undefined) return response;
  const isSensitive = hasSecrets();
  // The claim's author may not be allowed to read the composite resource, or the request's secrets.
  const shown = isForClaim && isSensitive ? "" : reason;
  const note = egressNote(egressFailures, shown, isSensitive);
  let warning = `module ${description} returned a fatal result`;
  if (isForClaim)
    warning += isSensitive
      ? "; its message is on the composite resource"
      : `: ${reason}`;
  else if (note === null) return response;
  if (note !== null) warning += `; ${note}`;
  return withLeadingWarning(
    response,
    warning,
    isForClaim ? "claim" : "composite",
  );
}

/** A module that ignores a client's error may return an incomplete response. */
export function logIgnoredFailures(
  { call, found }: ResolvedCall,
  { denials, egressFailures, logger }: FinishedRun,
): void {
  const detail = egressDetail(egressFailures, "");
  for (const denial of denials) {
    const isInDetail = denial.feature === "http" && detail !== undefined;
    if (!isInDetail)
      call.warnings.warnOfDenial({ ...call, logger }, denial, found.module);
  }
  if (detail === undefined) return;
  logger.warn(
    {
      digest: found.module.digest,
      module: found.module.description,
      detail: `the module returned a response, although ${detail}`,
    },
    "the module succeeded after a failed HTTP request",
  );
}
