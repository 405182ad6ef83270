import { errnoOf } from "../common/errors.js";
import type { EgressOutcome } from "../common/ports.js";

/** A string must not quote the request or a redirect. A message that does needs a summary that does not. */
export type FailureText =
  string | { readonly message: string; readonly summary: string };

/** Why a module gets no answer. The message is for the module, so it has no address in it. */
export class EgressFailure extends Error {
  readonly outcome: Exclude<EgressOutcome, "ok">;
  /** The message without any text that the module or a server chose. */
  readonly summary: string;

  constructor(
    outcome: Exclude<EgressOutcome, "ok">,
    text: FailureText,
    cause?: unknown,
  ) {
    const { message, summary } = expand(text);
    super(message, { cause });
    this.outcome = outcome;
    this.summary = summary;
  }
}

/** A failure while following a redirect. */
export class RedirectFailure extends EgressFailure {
  constructor({ cause, message, outcome, summary }: EgressFailure) {
    super(
      outcome,
      { message: `redirected: ${message}`, summary: `redirected: ${summary}` },
      cause,
    );
  }
}

export function refused(text: FailureText): EgressFailure {
  return new EgressFailure("refused", text);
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
export function failureOf(thrown: unknown, what: FailureText): EgressFailure {
  if (thrown instanceof EgressFailure) return thrown;
  const code = errnoOf(thrown);
  const how = code === "unknown error" ? "" : ` (${code})`;
  const { message, summary } = expand(what);
  return new EgressFailure(
    "error",
    { message: `${message}${how}`, summary: `${summary}${how}` },
    thrown,
  );
}

function expand(text: FailureText): Exclude<FailureText, string> {
  return typeof text === "string" ? { message: text, summary: text } : text;
}
