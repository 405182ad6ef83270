const ZERO = 0x30;
const ONE = 0x31;
const TWO = 0x32;
const CR = 0x0d;
const LF = 0x0a;
/** The offset of the status code in `HTTP/1.1 100`. */
const STATUS_OFFSET = 9;

/**
 * Rewrites each `100 Continue` before one response to 102, in place. RFC 9110 section 15.2 requires
 * clients to accept an unexpected 100, but undici closes the connection. It accepts 102.
 * @returns a function to call with each chunk of the response, before undici parses the chunk
 */
export function createContinueFilter(): (chunk: Uint8Array) => void {
  let isFinal = false;
  let offset = 0;
  let previous: number | undefined;
  let isLineEmpty = false;

  return (chunk) => {
    for (let index = 0; index < chunk.length && !isFinal; index += 1) {
      const byte = chunk[index];
      if (offset === STATUS_OFFSET) isFinal = byte !== ONE;
      if (offset === STATUS_OFFSET + 2 && previous === ZERO && byte === ZERO)
        chunk[index] = TWO;
      const endsHeaders = byte === LF && isLineEmpty;
      offset = endsHeaders ? 0 : offset + 1;
      previous = byte;
      if (byte !== CR) isLineEmpty = byte === LF && !endsHeaders;
    }
  };
}
