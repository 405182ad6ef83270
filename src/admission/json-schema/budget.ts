import type { Failure } from "./failure.js";
import type { Pattern } from "./pattern.js";

/**
 * The step limit of one validation: about 50 ms if every step is of the slowest kind. A config with
 * 10,000 fields uses a third of it.
 */
const maxSteps = 150_000;
/** The maximum nesting of schemas and values. Each level uses stack. */
const maxDepth = 256;
/** Pattern instructions executed per step. */
const instructionsPerStep = 16;
/** Characters compared, copied or counted per step. */
const charsPerStep = 32;

/** Thrown when validation exceeds its step or depth limit. */
export class WorkExceeded extends Error {
  override readonly name = "WorkExceeded";
}

/**
 * The step and depth budget of one validation, and its collected warnings. The schema is untrusted,
 * and a few lines can demand unbounded work through nested alternatives or self-reference.
 */
export class Budget {
  /** Whether to record evaluated properties and items, which the `unevaluated…` keywords need. */
  readonly tracksEvaluated: boolean;
  /** Collects `format` warnings; null when the caller does not want them. */
  readonly warnings: Failure[] | null;
  readonly #maxSteps: number;
  #steps = 0;
  #depth = 0;

  constructor(
    tracksEvaluated: boolean,
    steps = maxSteps,
    warnings: Failure[] | null = null,
  ) {
    this.tracksEvaluated = tracksEvaluated;
    this.warnings = warnings;
    this.#maxSteps = steps;
  }

  /**
   * Charges steps to the budget. One step takes about 100 ns.
   * @throws WorkExceeded
   */
  spend(steps: number): void {
    this.#steps += steps;
    if (this.#steps > this.#maxSteps) throw new WorkExceeded();
  }

  /**
   * Charges for processing a number of characters.
   * @throws WorkExceeded
   */
  spendChars(chars: number): void {
    this.spend(Math.ceil(chars / charsPerStep));
  }

  /**
   * Charges for a pattern match, then runs it.
   * @throws WorkExceeded
   */
  matches(pattern: Pattern, text: string): boolean {
    this.spend(
      1 + Math.ceil((text.length * pattern.size) / instructionsPerStep),
    );
    return pattern.test(text);
  }

  /**
   * Enters a nesting level. The caller must exit it with {@link leave}.
   * @throws WorkExceeded
   */
  enter(): void {
    this.spend(1);
    this.#depth += 1;
    if (this.#depth > maxDepth) throw new WorkExceeded();
  }

  /** Returns a checkpoint in the warning list, for {@link rollback}. */
  mark(): number {
    return this.warnings?.length ?? 0;
  }

  /** Drops the warnings added since a checkpoint, because their subschema does not apply. */
  rollback(mark: number): void {
    if (this.warnings !== null) this.warnings.length = mark;
  }

  leave(): void {
    this.#depth -= 1;
  }
}
