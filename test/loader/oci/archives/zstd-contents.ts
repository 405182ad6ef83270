const WORDS = ["alpha", "bravo", "charlie", "delta", "echo", "foxtrot"];

/** Deterministic, repetitive text with small variations. */
export function lines(count: number): Buffer {
  let seed = 1;
  const next = (below: number) => {
    seed = (Math.imul(seed, 1103515245) + 12345) >>> 0;
    return (seed >>> 16) % below;
  };
  const line = (_: unknown, i: number) => {
    const word = WORDS[next(6)] ?? "";
    const end = i % 50 === 0 ? next(65_536).toString(36) : (WORDS[i % 6] ?? "");
    return `${i % 97} ${word} ${end}\n`;
  };
  return Buffer.from(Array.from({ length: count }, line).join(""));
}

/** Bytes with only 16 distinct values. */
export function nibbles(): Buffer {
  return Buffer.from(
    Array.from({ length: 300 }, (_, i) => (i * i * 31 + (i >> 3)) & 15),
  );
}

/** Content that spans more than two maximum-size blocks. */
export function mixed(): Buffer {
  return Buffer.concat([
    Buffer.alloc(140_000),
    lines(60),
    Buffer.alloc(131_072, 98),
    lines(60),
  ]);
}
