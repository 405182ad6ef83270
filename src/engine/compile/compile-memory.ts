/** The memory that compiler processes need and get. */
import type { CompileFailure } from "./compiler-process.js";
import { type Allowance, NO_ALLOWANCE } from "./large-functions.js";

const MEBIBYTE = 1024 * 1024;
/**
 * Limits scale with module size, which also bounds a compile bomb. A 77 MB module with its snapshot
 * needs 1.8 GB of address space. The base includes the 64 MiB malloc arena that
 * the C library reserves for other threads.
 */
const BASE_ADDRESS_SPACE_BYTES = 320 * MEBIBYTE;
const ADDRESS_SPACE_PER_BYTE = 24;
/**
 * The extra address space that the child allows itself for a snapshot; see
 * `native/wasmtime-compile/src/limits.rs`.
 */
const SNAPSHOT_ADDRESS_SPACE_BYTES = 512 * MEBIBYTE;
/** An upper estimate for TypeScript, Python and Rust. */
const BASE_USED_BYTES = 250 * MEBIBYTE;
const USED_PER_BYTE = 15;
/** An upper estimate for large Go modules, which have a higher share of code. */
const GO_USED_PER_BYTE = 20.4;
/**
 * wasmtime keeps every compiled function until it has linked them all. Go modules of 7 to 101 MiB
 * need 26 to 32 bytes per byte of their code section with one thread, and no less with Winch or more
 * threads. The exact figure depends on the number of functions, and on buffers that double.
 */
const GO_MIN_USED_PER_CODE_BYTE = 24;
/** The 2 MB `init` of aws-sdk-go v1 needs 1.1 GB while it is compiled. */
const USED_PER_FUNCTION_BYTE = 560;
/** Allows for buffers that double. */
const ADDRESS_SPACE_PER_FUNCTION_BYTE = 1024;

/**
 * The compiler's part of `--memory-budget`, besides `--max-total-compile-memory`. In a queue with
 * limited memory, the kernel limits each process to what it has reserved.
 */
export interface CompileBudget {
  /** The memory of the queue for small modules. 0 = they use the queue for large ones. */
  readonly smallBytes: number;
  /** The memory of the queue for checks. A check that needs more uses the queue for large modules. */
  readonly checkBytes: number;
  /** Names the setting with which a compile would get this much memory. */
  limitFor(bytes: number): string;
}

export const NO_BUDGET: CompileBudget = {
  smallBytes: Infinity,
  checkBytes: Infinity,
  limitFor: (bytes) => `a --max-total-compile-memory of ${mebibytes(bytes)}`,
};

/**
 * The most memory that the compiler process can use for a module, given its address-space limit.
 */
export function compileMemoryBytes(
  moduleBytes: number,
  withSnapshot: boolean,
  { functionBytes }: Allowance = NO_ALLOWANCE,
): number {
  return (
    BASE_ADDRESS_SPACE_BYTES +
    ADDRESS_SPACE_PER_BYTE * moduleBytes +
    ADDRESS_SPACE_PER_FUNCTION_BYTE * functionBytes +
    (withSnapshot ? SNAPSHOT_ADDRESS_SPACE_BYTES : 0)
  );
}

/** A check holds the whole module, and the validator's tables. */
export function checkMemoryBytes(moduleBytes: number): number {
  return 24 * MEBIBYTE + moduleBytes;
}

/**
 * A lower bound of the memory that compiling a Go module needs. Other modules have none, because
 * their code may compile to almost nothing.
 */
export function minGoCompileBytes(codeBytes: number): number {
  return GO_MIN_USED_PER_CODE_BYTE * codeBytes;
}

/** The size up to which a module is expected to compile with `maxBytes` of memory. */
export function largestCompilableBytes(
  maxBytes: number,
  { functionBytes }: Allowance = NO_ALLOWANCE,
): number {
  return Math.min(
    (maxBytes - BASE_USED_BYTES) / USED_PER_BYTE,
    maxBytes / GO_USED_PER_BYTE,
    (maxBytes - USED_PER_FUNCTION_BYTE * functionBytes) / USED_PER_BYTE,
  );
}

/** The failure for a compile that does not fit into `maxBytes`. */
export function overBudget(
  moduleBytes: number,
  maxBytes: number,
  budget: CompileBudget,
  allowance: Allowance = NO_ALLOWANCE,
): CompileFailure {
  const estimate = Math.max(
    BASE_USED_BYTES + USED_PER_BYTE * moduleBytes,
    GO_USED_PER_BYTE * moduleBytes,
    USED_PER_FUNCTION_BYTE * allowance.functionBytes +
      USED_PER_BYTE * moduleBytes,
  );
  // If the estimate was too low, only the address space limit is certain to be enough.
  const bytes =
    estimate > maxBytes
      ? estimate
      : compileMemoryBytes(moduleBytes, false, allowance);
  return {
    kind: "over-budget",
    text: `it needs more than the ${mebibytes(maxBytes)} MiB that the runtime has for compiling: give the runtime ${budget.limitFor(bytes)}, or publish precompiled code with \`module push --compiled-code-key\``,
  };
}

function mebibytes(bytes: number): number {
  return Math.ceil(bytes / MEBIBYTE);
}
