/** A promise that a test resolves by calling `release`. */
export interface Gate {
  readonly gate: Promise<void>;
  readonly release: () => void;
}

export function createGate(): Gate {
  let release = (): void => undefined;
  const gate = new Promise<void>((resolve) => (release = resolve));
  return { gate, release: () => release() };
}
