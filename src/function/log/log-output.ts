import { constants, openSync, writeSync } from "node:fs";
import { isatty } from "node:tty";

import type { DestinationStream } from "pino";

import { errnoOf } from "../../common/errors.js";

/** Log lines that were dropped. */
export interface LostLines {
  readonly lines: number;
  /** The error code of the last failed write, such as `EAGAIN`. */
  readonly errno: string;
}

/** A log destination that never blocks the process, even if its reader stalls. */
export interface LogOutput extends DestinationStream {
  /** Flushes buffered lines before the process exits, blocking for at most 500 ms. */
  end(): void;
}

/**
 * Maximum bytes buffered while the reader is slow or the disk is full. Further lines are dropped.
 */
const MAX_BUFFERED_BYTES = 1024 * 1024;
const RETRY_MS = 100;
const FINAL_FLUSH_ATTEMPTS = 50;
const FINAL_FLUSH_PAUSE_MS = 10;

/**
 * Opens the log destination. Pass `process.stderr.fd`: when Node opens that stream, it makes pipes
 * and sockets non-blocking, so they return EAGAIN.
 * @param onLost called once writing works again; whatever it logs takes the place of the dropped
 * lines
 */
export function openLogOutput(
  stderrFd: number,
  onLost: (lost: LostLines) => void,
): LogOutput {
  const fd = isatty(stderrFd) ? openTerminal(stderrFd) : stderrFd;
  const buffered: Buffer[] = [];
  let bufferedBytes = 0;
  let lostLines = 0;
  let errno = "";
  let timer: NodeJS.Timeout | undefined;

  /** Returns true if the buffer is now empty. */
  function flush(): boolean {
    for (let [line] = buffered; line !== undefined; [line] = buffered) {
      let written: number;
      try {
        written = writeSync(fd, line);
      } catch (thrown) {
        errno = errnoOf(thrown);
        timer ??= setTimeout(retry, RETRY_MS).unref();
        return false;
      }
      bufferedBytes -= written;
      // Finish a partly written line first, or the next line would be corrupted too.
      if (written < line.length) buffered[0] = line.subarray(written);
      else buffered.shift();
    }
    if (lostLines === 0) return true;
    const lines = lostLines;
    lostLines = 0;
    onLost({ lines, errno });
    return buffered.length === 0;
  }

  function retry(): void {
    timer = undefined;
    flush();
  }

  return {
    write(text) {
      const line = Buffer.from(text);
      if (buffered.length > 0) flush();
      const isFull = bufferedBytes + line.length > MAX_BUFFERED_BYTES;
      if (buffered.length > 0 && (isFull || lostLines > 0)) {
        lostLines += 1;
        return;
      }
      buffered.push(line);
      bufferedBytes += line.length;
      if (buffered.length === 1) flush();
    },
    end() {
      const pause = new Int32Array(new SharedArrayBuffer(4));
      for (let tries = 0; tries < FINAL_FLUSH_ATTEMPTS; tries++) {
        if (flush() || errno !== "EAGAIN") return;
        Atomics.wait(pause, 0, 0, FINAL_FLUSH_PAUSE_MS);
      }
    },
  };
}

/**
 * Reopens a terminal as non-blocking. Node's terminal writes block, so a stopped or disconnected
 * one would hang the process.
 */
function openTerminal(fd: number): number {
  const { O_NOCTTY, O_NONBLOCK, O_WRONLY } = constants;
  try {
    return openSync(`/dev/fd/${fd}`, O_WRONLY | O_NONBLOCK | O_NOCTTY);
  } catch {
    // Another user's terminal cannot be reopened, so keep the blocking descriptor.
    return fd;
  }
}
