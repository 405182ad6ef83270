import type { EgressResult, RunEgress } from "../../common/ports.js";
import type {
  NativeResponse,
  NativeEngine,
  NativeRequest,
  EgressCallback,
} from "../native.js";
import type { Slot } from "./slots.js";

/** Connects the HTTP requests of running modules to their egress clients. */
export interface EgressCalls {
  /** The addon's callback for a run's HTTP request or request body. Never throws. */
  readonly onEgress: EgressCallback;
  /** Registers the egress client that sends a run's requests. */
  open(run: number, native: NativeEngine, egress: RunEgress, slot: Slot): void;
  /** Unregisters a run that has ended and aborts its pending requests. */
  end(run: number): void;
}

interface OpenRun {
  readonly native: NativeEngine;
  readonly egress: RunEgress;
  readonly slot: Slot;
  readonly abortController: AbortController;
  /** Requests that are waiting for the module to write their body, by request ID. */
  readonly bodyReaders: Map<number, (bodyBytes: number | null) => void>;
}

const RUNTIME_FAILED = "sandbox.egress: the runtime failed";
const FAILED: EgressResult = {
  kind: "refused",
  error: RUNTIME_FAILED,
  summary: RUNTIME_FAILED,
  afterRedirect: false,
  isDenial: true,
};
const NO_BYTES = new Uint8Array(0);

/**
 * @param onError receives unexpected errors
 * @param onBodiesFreed receives the size of both bodies of each completed request
 */
export function createEgressCalls(
  onError: (thrown: unknown) => void,
  onBodiesFreed: (bytes: number) => void,
): EgressCalls {
  const runs = new Map<number, OpenRun>();

  async function respond(
    { native, egress, slot, abortController, bodyReaders }: OpenRun,
    requestId: number,
    { hasBody, ...head }: NativeRequest,
  ): Promise<void> {
    // Resizable, so that releasing it does not wait for the garbage collector.
    let sent: ArrayBuffer | undefined;
    const readBody = async (): Promise<Uint8Array | null> => {
      if (abortController.signal.aborted) return null;
      const bytes = await new Promise<number | null>((resolve) => {
        bodyReaders.set(requestId, resolve);
        native.requestBody(requestId);
      });
      if (bytes === null) return null;
      sent = new ArrayBuffer(bytes, { maxByteLength: bytes });
      const body = new Uint8Array(sent, 0, bytes);
      return native.takeBody(requestId, body) ? body : null;
    };
    const request = { ...head, body: hasBody ? readBody : NO_BYTES };
    const result = await egress
      .send(request, abortController.signal, (bytes) => {
        const neededBytes = native.charge(requestId, bytes);
        return neededBytes !== null && (slot.grow(neededBytes) ?? true);
      })
      .catch((thrown: unknown) => {
        onError(thrown);
        return FAILED;
      });
    const response = toNativeResponse(result);
    onBodiesFreed((sent?.byteLength ?? 0) + response.body.length);
    sent?.resize(0);
    // The addon copies the body.
    native.answer(requestId, response);
    if (result.kind === "response") result.release?.();
  }

  return {
    onEgress(run, requestId, requestOrBodyBytes) {
      const open = runs.get(run);
      // The run has already ended.
      if (open === undefined) return;
      if (typeof requestOrBodyBytes === "number") {
        open.bodyReaders.get(requestId)?.(requestOrBodyBytes);
        open.bodyReaders.delete(requestId);
      } else respond(open, requestId, requestOrBodyBytes).catch(onError);
    },
    open(run, native, egress, slot) {
      const abortController = new AbortController();
      runs.set(run, {
        native,
        egress,
        slot,
        abortController,
        bodyReaders: new Map(),
      });
    },
    end(run) {
      const open = runs.get(run);
      if (open === undefined) return;
      runs.delete(run);
      open.abortController.abort();
      for (const resolve of open.bodyReaders.values()) resolve(null);
    },
  };
}

function toNativeResponse(result: EgressResult): NativeResponse {
  if (result.kind === "refused")
    return { failure: result, status: 0, headers: [], body: NO_BYTES };
  const { status, headers, body } = result;
  return { status, headers, body };
}
