import { encodeVarint, readVarint } from "../../util/formats/varint.js";

const memorySection = 5;
const headerBytes = 8;

/**
 * Rewrites a WebAssembly binary so that its single memory cannot grow beyond `maxPages` pages of
 * 64 KiB.
 *
 * The host cannot veto `memory.grow` on a memory that the module defines, so the maximum must be in
 * the binary.
 * @throws Error when the binary defines no memory, several memories, or a memory with a maximum
 */
export function withMemoryMaximum(
  wasm: Uint8Array,
  maxPages: number,
): Uint8Array {
  let at = headerBytes;
  while (at < wasm.length) {
    const start = at;
    const id = wasm[at];
    const [size, bodyStart] = readUint(wasm, at + 1);
    at = bodyStart + size;
    if (id !== memorySection) continue;
    const minPages = readMinimum(wasm, bodyStart);
    const body = [1, 1, ...encodeVarint(minPages), ...encodeVarint(maxPages)];
    return Buffer.concat([
      wasm.subarray(0, start),
      Uint8Array.from([memorySection, ...encodeVarint(body.length), ...body]),
      wasm.subarray(at),
    ]);
  }
  throw new Error("expected a WebAssembly binary with a memory, got none");
}

function readMinimum(wasm: Uint8Array, bodyStart: number): number {
  const [count, flagsAt] = readUint(wasm, bodyStart);
  if (count !== 1 || wasm[flagsAt] !== 0)
    throw new Error("expected one memory without a maximum");
  const [minPages] = readUint(wasm, flagsAt + 1);
  return minPages;
}

/** Returns the integer at `start` and the offset after it. */
function readUint(wasm: Uint8Array, start: number): [number, number] {
  const cursor = { bytes: wasm, at: start };
  const value = readVarint(cursor, wasm.length);
  if (value < 0) throw new Error("the WebAssembly binary is truncated");
  return [value, cursor.at];
}
