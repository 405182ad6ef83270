import { errnoOf } from "../common/errors.js";
import type { EgressOutcome } from "../common/ports.js";

/** Why a module gets no answer. The message is for the module, so it has no address in it. */
export class EgressFailure extends Error {
  readonly outcome: Exclude<EgressOutcome, "ok">;

  constructor(
    outcome: Exclude<EgressOutcome, "ok">,
    message: string,
    cause?: unknown,
  ) {
    super(message, { cause });
    this.outcome = outcome;
  }
}

export function refused(message: string): EgressFailure {
  return new EgressFailure("refused", message);
}

export function overBudget(message: string): EgressFailure {
  return new EgressFailure("budget", message);
}

export function outOfMemory(): EgressFailure {
  return overBudget("the run is out of memory");
}

/**
 * The failure that `thrown` is, or else an `error` that says `what` and the code, if there is one:
 * the texts of errors hold addresses, and what the server sent.
 */
export function failureOf(thrown: unknown, what: string): EgressFailure {
  if (thrown instanceof EgressFailure) return thrown;
  const code = errnoOf(thrown);
  const how = code === "unknown error" ? "" : ` (${code})`;
  return new EgressFailure("error", `${what}${how}`, thrown);
}
