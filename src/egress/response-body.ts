import type { ChargeMemory } from "../common/ports.js";
import { outOfMemory, overBudget } from "./failure.js";

export const MAX_BODY_BYTES = 4 * 1024 * 1024;
const GROWTH_BYTES = 64 * 1024;

/**
 * Collects a response body in one buffer, whatever the size of its chunks. The buffer grows in
 * place, and releasing it does not wait for the garbage collector.
 */
export class ResponseBody {
  /** Called when the body starts to wait for memory. */
  onWait: ((granted: Promise<void>) => void) | undefined;
  readonly #charge: ChargeMemory;
  #buffer: ArrayBuffer | undefined;
  #length = 0;

  constructor(charge: ChargeMemory) {
    this.#charge = charge;
  }

  /** Valid until {@link release}. */
  get bytes(): Uint8Array {
    return new Uint8Array(this.#buffer ?? new ArrayBuffer(0), 0, this.#length);
  }

  /**
   * Empties the buffer for the next response in a redirect chain, reusing the memory already
   * charged to the run.
   */
  clear(): void {
    this.#length = 0;
  }

  /**
   * @param chunk may be freed after the current synchronous code
   * @returns a promise if the caller must wait for it before it reads more
   * @throws EgressFailure when the body is too large, or does not fit the run's memory
   */
  append(chunk: Uint8Array): Promise<void> | undefined {
    let charged: ReturnType<ChargeMemory> = true;
    const length = this.#length + chunk.length;
    if (length > MAX_BODY_BYTES)
      throw overBudget(`the response is larger than ${MAX_BODY_BYTES} bytes`);
    this.#buffer ??= new ArrayBuffer(0, { maxByteLength: MAX_BODY_BYTES });
    if (length > this.#buffer.byteLength) {
      const capacity = Math.ceil(length / GROWTH_BYTES) * GROWTH_BYTES;
      charged = this.#charge(capacity - this.#buffer.byteLength);
      if (charged === false) throw outOfMemory();
      this.#buffer.resize(capacity);
    }
    new Uint8Array(this.#buffer).set(chunk, this.#length);
    this.#length = length;
    freeReadBuffer(chunk);
    if (charged === true) return undefined;
    this.onWait?.(charged);
    return charged;
  }

  release(): void {
    this.#buffer?.resize(0);
    this.#length = 0;
  }
}

/**
 * Frees a socket's read buffer if it holds nothing but `chunk`. Otherwise they accumulate between
 * garbage collections: about 50 MB, measured on Node.js 24.
 */
function freeReadBuffer({ buffer, length }: Uint8Array): void {
  if (length === 0 || length < buffer.byteLength) return;
  if (!(buffer instanceof ArrayBuffer)) return;
  // The HTTP parser uses the buffer until its current call returns.
  queueMicrotask(() => buffer.transfer(0));
}
