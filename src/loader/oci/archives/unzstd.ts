import { once } from "node:events";
import type { Readable, Writable } from "node:stream";
import { pipeline } from "node:stream/promises";
import { errnoOf, errorText, escaped } from "../../../common/errors.js";
import {
  collectText,
  compilerPath,
  type NativeProcess,
  startNativeProcess,
} from "../../../util/native-process.js";
import { refuse, withDetail } from "../../error.js";

const FRAME_MAGIC = 0xfd2fb528;
/** The magic number of a skippable frame. Its low four bits can have any value. */
const SKIPPABLE_FRAME_MAGIC = 0x184d2a50;
/** The exit code for invalid input. Must match `native/wasmtime-compile/src/unzstd.rs`. */
const EXIT_INVALID = 3;
/**
 * Limit on concurrent decompression processes, shared by all loaders in this process. Layers are
 * downloaded first, so a slow registry cannot occupy a process slot.
 */
const MAX_PROCESSES = 4;

let usedSlots = 0;
const slotQueue: (() => void)[] = [];

/** Whether these bytes begin a zstd frame. */
export function isZstd(head: Uint8Array): boolean {
  if (head.length < 4) return false;
  const magic = Buffer.from(head).readUInt32LE(0);
  return (
    magic === FRAME_MAGIC || magic - (magic % 16) === SKIPPABLE_FRAME_MAGIC
  );
}

/**
 * Decompresses zstd frames in a resource-limited child process, with backpressure. The process has
 * exited by the time the generator ends or is closed.
 * @param maxExpandedBytes scales the limits on blocks and CPU time; the caller limits the output
 * @param signal kills the process
 * @throws LoaderError artifact-invalid; load-failed if the process cannot start, crashes or is
 * killed; and any error from `chunks`
 */
export async function* unzstd(
  chunks: AsyncIterable<Uint8Array>,
  maxExpandedBytes: number,
  signal?: AbortSignal,
): AsyncGenerator<Uint8Array> {
  if (usedSlots < MAX_PROCESSES) usedSlots += 1;
  else await new Promise<void>((resolve) => slotQueue.push(resolve));
  try {
    yield* decompress(await start(maxExpandedBytes), chunks, signal);
  } finally {
    const next = slotQueue.shift();
    if (next === undefined) usedSlots -= 1;
    else next();
  }
}

async function start(maxExpandedBytes: number): Promise<NativeProcess> {
  try {
    const args = ["unzstd", String(maxExpandedBytes)];
    const started = startNativeProcess(compilerPath, args, "pipe");
    await Promise.race([once(started.child, "spawn"), started.ended]);
    return started;
  } catch (thrown) {
    const reason = `cannot start wasmtime-compile to decompress a zstd layer (${errnoOf(thrown)})`;
    throw withDetail(refuse("load-failed", reason, thrown), errorText(thrown));
  }
}

async function* decompress(
  { child, ended }: NativeProcess,
  chunks: AsyncIterable<Uint8Array>,
  signal: AbortSignal | undefined,
): AsyncGenerator<Uint8Array> {
  const stderr = collectText(child.stderr);
  const kill = (): void => void child.kill("SIGKILL");
  const sourceErrors: unknown[] = [];
  async function* source(): AsyncGenerator<Uint8Array> {
    try {
      yield* chunks;
    } catch (thrown) {
      sourceErrors.push(thrown);
    }
  }
  // Ignore write errors: a write fails only when the process has exited, and its exit status gives
  // the reason.
  pipeline(source(), child.stdin as Writable).catch(() => undefined);
  if (signal?.aborted === true) kill();
  signal?.addEventListener("abort", kill);
  try {
    yield* child.stdout as Readable;
    const { code, signal: killedBy } = await ended;
    if (sourceErrors.length > 0) throw sourceErrors[0];
    if (code === 0) return;
    const reason = escaped(stderr().trim(), 200);
    if (code === EXIT_INVALID)
      throw refuse(
        "artifact-invalid",
        `the layer's zstd data is invalid: ${reason}`,
      );
    throw withDetail(
      refuse(
        "load-failed",
        "wasmtime-compile stopped while decompressing a zstd layer",
      ),
      signal?.aborted === true ? errorText(signal.reason) : "",
      killedBy ?? `exit code ${String(code)}`,
      reason,
    );
  } finally {
    signal?.removeEventListener("abort", kill);
    kill();
    await ended;
  }
}
