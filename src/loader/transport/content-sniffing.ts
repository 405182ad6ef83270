/** The description of HTML or XML content. Exported so that callers can compare against it. */
export const HTML_PAGE = "an HTML or XML page";

/** A byte stream that records its size and first bytes, to explain a digest mismatch afterwards. */
export interface SniffedStream {
  readonly chunks: AsyncIterable<Uint8Array>;
  /** Describes the bytes received so far. */
  readonly describe: () => Received;
}

/** Describes unexpected content for an error message. */
export interface Received {
  /** For example `an HTML or XML page`; null if not recognised. */
  readonly kind: string | null;
  /**
   * For example `received 512 bytes`. Belongs in the error's detail, because the size of a
   * generated page varies.
   */
  readonly size: string;
}

const HEAD_BYTES = 64;

/** Detects the kind of content from its first bytes; null if not recognised. */
export function sniffContent(bytes: Uint8Array): string | null {
  return kindOf(Buffer.from(bytes.subarray(0, HEAD_BYTES)));
}

/** @param expectedBytes the expected size; null if unknown */
export function sniffStream(
  chunks: AsyncIterable<Uint8Array>,
  expectedBytes: number | null = null,
): SniffedStream {
  const head = Buffer.alloc(HEAD_BYTES);
  let sizeBytes = 0;

  async function* passThrough(): AsyncGenerator<Uint8Array, void, undefined> {
    for await (const chunk of chunks) {
      if (sizeBytes < HEAD_BYTES)
        head.set(chunk.subarray(0, HEAD_BYTES - sizeBytes), sizeBytes);
      sizeBytes += chunk.length;
      yield chunk;
    }
  }

  return {
    chunks: passThrough(),
    describe() {
      const expected =
        expectedBytes === null || expectedBytes === sizeBytes
          ? ""
          : ` of ${expectedBytes}`;
      return {
        kind:
          sizeBytes === expectedBytes
            ? null
            : kindOf(head.subarray(0, sizeBytes)),
        size: `received ${sizeBytes}${expected} bytes`,
      };
    },
  };
}

function kindOf(head: Buffer): string | null {
  if (head.length === 0) return "an empty response";
  if (head[0] === 0x1f && head[1] === 0x8b) return "compressed by gzip";
  const text = head.toString().trimStart();
  if (text.startsWith("<")) return HTML_PAGE;
  return text.startsWith("version https://git-lfs")
    ? "a Git LFS pointer instead of the file"
    : null;
}
