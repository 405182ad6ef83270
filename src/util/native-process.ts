import { type ChildProcess, spawn } from "node:child_process";
import type { Readable } from "node:stream";
import { fileURLToPath } from "node:url";

import { packageRoot } from "./package-root.js";

const MAX_OUTPUT_BYTES = 64 * 1024;
const HEAP_ARENAS = 2;

/** The directory that contains the addon and the compiler program. */
export const nativeDir: URL = new URL("build/native/", packageRoot);

/** The program that compiles modules and decompresses zstd. It sets its own resource limits. */
export const compilerPath: string = fileURLToPath(
  new URL("wasmtime-compile", nativeDir),
);

/** A process's exit code or terminating signal. */
export interface ExitStatus {
  readonly code: number | null;
  readonly signal: string | null;
}

/** A child process with piped stdout and stderr. */
export interface NativeProcess {
  /** The child's streams may be missing if it could not start. */
  readonly child: ChildProcess;
  /**
   * Resolves once the child has exited and its streams are closed. Rejects if it could not start.
   */
  readonly ended: Promise<ExitStatus>;
}

/**
 * Starts a program that handles untrusted input. It inherits none of this process's environment.
 * @throws the system errors that `spawn` reports synchronously, such as ENOMEM
 */
export function startNativeProcess(
  path: string,
  args: readonly string[],
  stdin: "ignore" | "pipe" | number,
): NativeProcess {
  const child = spawn(path, args, {
    env: { MALLOC_ARENA_MAX: String(HEAP_ARENAS) },
    stdio: [stdin, "pipe", "pipe"],
  });
  const ended = new Promise<ExitStatus>((resolve, reject) => {
    child.once("error", reject);
    child.once("close", (code, signal) => {
      resolve({ code, signal });
    });
  });
  return { child, ended };
}

/**
 * Collects the first {@link MAX_OUTPUT_BYTES} of a stream. The stream is missing if the child could
 * not start.
 */
export function collectText(
  stream: Readable | null | undefined,
  onText?: (text: string) => void,
): () => string {
  let text = "";
  stream?.setEncoding("utf8");
  stream?.on("data", (chunk: string) => {
    text += chunk.slice(0, MAX_OUTPUT_BYTES - text.length);
    onText?.(text);
  });
  return () => text;
}
