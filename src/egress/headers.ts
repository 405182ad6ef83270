import { overBudget } from "./failure.js";

export type Headers = readonly (readonly [name: string, value: string])[];

/**
 * Each header costs far more memory than its bytes, and unlimited headers have crashed other
 * WebAssembly hosts.
 */
const MAX_HEADERS = 4_096;
export const MAX_HEADER_BYTES = 64 * 1024;

/** Hop-by-hop headers, which apply to a single connection and are never forwarded. */
const HOP_BY_HOP = [
  "connection",
  "keep-alive",
  "proxy-connection",
  "te",
  "trailer",
  "transfer-encoding",
  "upgrade",
];
/** wasi:http has no option to return a redirect to the module, so this header requests it. */
const MANUAL_REDIRECT = "wasmfn-manual-redirect";
/** Headers that the host controls. The module's values are dropped. */
const HOST_CONTROLLED = ["host", "content-length", "expect", MANUAL_REDIRECT];

/** @throws EgressFailure if the header count or size exceeds the limit */
export function checkHeaderLimits(headers: Headers, subject: string): void {
  if (headers.length > MAX_HEADERS)
    throw overBudget(`${subject} has more than ${MAX_HEADERS} headers`);
  const bytes = headers.reduce(
    (sum, [name, value]) => sum + name.length + value.length,
    0,
  );
  if (bytes > MAX_HEADER_BYTES)
    throw overBudget(
      `${subject} has more than ${MAX_HEADER_BYTES} header bytes`,
    );
}

/**
 * Builds the headers to send from a module's headers. Compression is off by default: decompressing
 * on the host would need its own limits, and small modules have no decompressor.
 */
export function headersToSend(headers: Headers): Headers {
  const own = withoutHopByHop(headers).filter(
    ([name]) => !HOST_CONTROLLED.includes(name.toLowerCase()),
  );
  const defaults: Headers = [
    ["accept-encoding", "identity"],
    ["user-agent", "function-wasm"],
  ];
  return [...own, ...defaults.filter(([name]) => !hasHeader(own, name))];
}

/** Removes hop-by-hop headers, including those listed in `Connection`. */
export function withoutHopByHop(headers: Headers): Headers {
  const named = headers
    .filter(([name]) => name.toLowerCase() === "connection")
    .flatMap(([, value]) => value.toLowerCase().split(","))
    .map((name) => name.trim());
  const dropped = new Set([...HOP_BY_HOP, ...named]);
  return headers.filter(([name]) => !dropped.has(name.toLowerCase()));
}

export function withoutHeaders(
  headers: Headers,
  names: readonly string[],
): Headers {
  return headers.filter(([name]) => !names.includes(name.toLowerCase()));
}

export function isManual(headers: Headers): boolean {
  return hasHeader(headers, MANUAL_REDIRECT);
}

function hasHeader(headers: Headers, wanted: string): boolean {
  return headers.some(([name]) => name.toLowerCase() === wanted);
}
