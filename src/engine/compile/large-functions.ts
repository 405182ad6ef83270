/**
 * Cranelift needs twenty times more memory per byte for the function that it is compiling than for
 * finished ones. One generated function, such as the `init` of aws-sdk-go v1, can therefore need
 * more than the rest of its module. Only the platform's modules get an allowance for that.
 */
import { quoted } from "../../common/errors.js";
import type { ModuleFile } from "../../common/ports.js";

/** `LargeFunctions` in `native/wasmtime-compile/src/large_functions.rs`. */
export interface LargeFunctions {
  /** The name of the largest. */
  readonly name: string;
  /** In bytes, largest first. */
  readonly sizes: readonly number[];
}

/** A module file with what its check found. */
export interface CheckedFile extends ModuleFile {
  readonly largeFunctions?: LargeFunctions | undefined;
}

/** What a compile gets in addition to the limits for its module's size. */
export interface Allowance {
  /** The size of the huge functions that may be compiled concurrently. */
  readonly functionBytes: number;
  readonly isSingleThreaded: boolean;
}

export const NO_ALLOWANCE: Allowance = {
  functionBytes: 0,
  isSingleThreaded: false,
};

/** The limits for a module's size cover any smaller function. */
const MIN_HUGE_BYTES = 256 * 1024;
/** If the other huge functions have more, compiling them beside the largest costs too much memory. */
const MAX_CONCURRENT_BYTES = 1024 * 1024;

export function allowanceFor({
  largeFunctions,
}: Pick<CheckedFile, "largeFunctions">): Allowance {
  const [largest = 0, ...others] = (largeFunctions?.sizes ?? []).filter(
    (size) => size >= MIN_HUGE_BYTES,
  );
  const otherBytes = others.reduce((sum, size) => sum + size, 0);
  const isSingleThreaded = otherBytes > MAX_CONCURRENT_BYTES;
  const functionBytes = isSingleThreaded ? largest : largest + otherBytes;
  return { functionBytes, isSingleThreaded };
}

/** A sentence for errors and warnings. */
export function largestFunctionAdvice({ name, sizes }: LargeFunctions): string {
  const kibibytes = Math.round((sizes[0] ?? 0) / 1024);
  return `Its largest function is ${quoted(name, 200)}, with ${kibibytes} KiB of code: the compile needs less if you split it, or remove the dependency that contains it`;
}
