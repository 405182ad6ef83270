import type { EgressAnswer, RunEgress } from "../common/ports.js";
import type {
  NativeAnswer,
  NativeEngine,
  NativeRequest,
  RunAsk,
} from "./native.js";

/** What modules ask servers for while they run. */
export interface EgressCalls {
  /** For the addon: has a run's request answered. Never throws. */
  readonly ask: RunAsk;
  /** Who answers a run's requests from now on. */
  open(run: number, native: NativeEngine, egress: RunEgress): void;
  /** The run is over: whatever it still asks for is broken off. */
  end(run: number): void;
}

interface OpenRun {
  readonly native: NativeEngine;
  readonly egress: RunEgress;
  readonly over: AbortController;
  /** Requests that wait for the module to write their body, by number. */
  readonly bodyReaders: Map<number, (body: Uint8Array | null) => void>;
}

const RUNTIME_FAILED = "sandbox.egress: the runtime failed";
const FAILED: EgressAnswer = {
  kind: "refused",
  error: RUNTIME_FAILED,
  summary: RUNTIME_FAILED,
  afterRedirect: false,
};
const NO_BYTES = new Uint8Array(0);

/** @param onError is told of what must not happen */
export function createEgressCalls(
  onError: (thrown: unknown) => void,
): EgressCalls {
  const runs = new Map<number, OpenRun>();

  async function answer(
    { native, egress, over, bodyReaders }: OpenRun,
    number: number,
    { hasBody, ...head }: NativeRequest,
  ): Promise<void> {
    const readBody = () =>
      new Promise<Uint8Array | null>((resolve) => {
        if (over.signal.aborted) return resolve(null);
        bodyReaders.set(number, resolve);
        native.requestBody(number);
      });
    const request = { ...head, body: hasBody ? readBody : NO_BYTES };
    const given = await egress
      .ask(request, over.signal, (bytes) => native.charge(number, bytes))
      .catch((thrown: unknown) => {
        onError(thrown);
        return FAILED;
      });
    // The addon copies the body.
    native.answer(number, nativeAnswer(given));
    if (given.kind === "answer") given.release?.();
  }

  return {
    ask(run, number, requestOrBody) {
      const open = runs.get(run);
      // Nobody waits for an answer any more.
      if (open === undefined) return;
      if (requestOrBody instanceof Uint8Array) {
        open.bodyReaders.get(number)?.(requestOrBody);
        open.bodyReaders.delete(number);
      } else answer(open, number, requestOrBody).catch(onError);
    },
    open(run, native, egress) {
      const over = new AbortController();
      runs.set(run, { native, egress, over, bodyReaders: new Map() });
    },
    end(run) {
      const open = runs.get(run);
      if (open === undefined) return;
      runs.delete(run);
      open.over.abort();
      for (const resolve of open.bodyReaders.values()) resolve(null);
    },
  };
}

function nativeAnswer(answer: EgressAnswer): NativeAnswer {
  if (answer.kind === "refused")
    return { failure: answer, status: 0, headers: [], body: NO_BYTES };
  const { status, headers, body } = answer;
  return { status, headers, body };
}
