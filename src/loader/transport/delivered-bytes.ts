/** Bytes on their way, and what can be said of them once they turn out to be others than expected. */
export interface Watched {
  readonly chunks: AsyncIterable<Uint8Array>;
  /** Describes the bytes received so far. */
  readonly whatCame: () => Received;
}

/** Unexpected content. */
export interface Received {
  /** Such as `a page of HTML or XML`; null = not recognised. */
  readonly kind: string | null;
  /** Such as `received 512 bytes`. For an error's detail: the size of a generated page varies. */
  readonly size: string;
}

const HEAD_BYTES = 64;

/** What an answer is whose first bytes tell; null = nothing that is known. */
export function whatIs(bytes: Uint8Array): string | null {
  return kindOf(Buffer.from(bytes.subarray(0, HEAD_BYTES)));
}

/** @param wantedBytes how many there should be; null = nobody knows */
export function watched(
  chunks: AsyncIterable<Uint8Array>,
  wantedBytes: number | null = null,
): Watched {
  const head = Buffer.alloc(HEAD_BYTES);
  let sizeBytes = 0;

  async function* pass(): AsyncGenerator<Uint8Array, void, undefined> {
    for await (const chunk of chunks) {
      if (sizeBytes < HEAD_BYTES)
        head.set(chunk.subarray(0, HEAD_BYTES - sizeBytes), sizeBytes);
      sizeBytes += chunk.length;
      yield chunk;
    }
  }

  return {
    chunks: pass(),
    whatCame() {
      const expected =
        wantedBytes === null || wantedBytes === sizeBytes
          ? ""
          : ` of ${wantedBytes}`;
      return {
        kind:
          sizeBytes === wantedBytes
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
  if (text.startsWith("<")) return "a page of HTML or XML";
  return text.startsWith("version https://git-lfs")
    ? "a Git LFS pointer instead of the file"
    : null;
}
