import { createHash } from "node:crypto";

/** A deterministic random number generator. Generators with different keys are independent. */
export class Random {
  readonly #key: string;
  #count = 0;

  constructor(...key: (string | number)[]) {
    this.#key = key.join("/");
  }

  /** An integer from `min` to `max`, inclusive. */
  integer(min: number, max: number): number {
    const hash = createHash("sha256").update(`${this.#key}/${this.#count++}`);
    return min + (hash.digest().readUInt32BE() % (max - min + 1));
  }

  chance(percent: number): boolean {
    return this.integer(1, 100) <= percent;
  }

  pick<T>(...choices: T[]): T {
    return choices[this.integer(0, choices.length - 1)];
  }

  shuffle<T>(items: readonly T[]): T[] {
    const left = [...items];
    return items.map(() => left.splice(this.integer(0, left.length - 1), 1)[0]);
  }
}
