import { constants, openSync, writeSync } from "node:fs";
import { isatty } from "node:tty";

import type { DestinationStream } from "pino";

import { errnoOf } from "../../common/errors.js";

/** Lines that nobody will read. */
export interface LostLines {
  readonly lines: number;
  /** The operating system's name for why the last of them could not be written. */
  readonly errno: string;
}

/** A log's way out, which never makes the process wait, whoever stands still at the other end. */
export interface LogOutput extends DestinationStream {
  /** Writes what waits, for which it takes half a second at most: at the end of the process. */
  end(): void;
}

/** So much waits for a slow reader, or for room on the disk. What comes then is lost. */
const MAX_WAITING_BYTES = 1024 * 1024;
const RETRY_MS = 100;
const LAST_TRIES = 50;
const LAST_PAUSE_MS = 10;

/**
 * The log's way out through `process.stderr.fd`: when Node opens that stream, it makes pipes and
 * sockets answer EAGAIN instead of waiting for their reader.
 * @param onLost hears of lost lines once there is a way again; what it logs stands in their place
 */
export function openLogOutput(
  stderrFd: number,
  onLost: (lost: LostLines) => void,
): LogOutput {
  const fd = isatty(stderrFd) ? openTerminal(stderrFd) : stderrFd;
  const waiting: Buffer[] = [];
  let waitingBytes = 0;
  let lostLines = 0;
  let errno = "";
  let timer: NodeJS.Timeout | undefined;

  /** Whether all is written. */
  function flush(): boolean {
    for (let [line] = waiting; line !== undefined; [line] = waiting) {
      let written: number;
      try {
        written = writeSync(fd, line);
      } catch (thrown) {
        errno = errnoOf(thrown);
        timer ??= setTimeout(retry, RETRY_MS).unref();
        return false;
      }
      waitingBytes -= written;
      // The rest of a line that was begun comes first, or the next one would be unreadable, too.
      if (written < line.length) waiting[0] = line.subarray(written);
      else waiting.shift();
    }
    if (lostLines === 0) return true;
    const lines = lostLines;
    lostLines = 0;
    onLost({ lines, errno });
    return waiting.length === 0;
  }

  function retry(): void {
    timer = undefined;
    flush();
  }

  return {
    write(text) {
      const line = Buffer.from(text);
      if (waiting.length > 0) flush();
      const isFull = waitingBytes + line.length > MAX_WAITING_BYTES;
      if (waiting.length > 0 && (isFull || lostLines > 0)) {
        lostLines += 1;
        return;
      }
      waiting.push(line);
      waitingBytes += line.length;
      if (waiting.length === 1) flush();
    },
    end() {
      const pause = new Int32Array(new SharedArrayBuffer(4));
      for (let tries = 0; tries < LAST_TRIES; tries++) {
        if (flush() || errno !== "EAGAIN") return;
        Atomics.wait(pause, 0, 0, LAST_PAUSE_MS);
      }
    },
  };
}

/** Node has terminals wait: one that was stopped, or whose connection died, would hold the process. */
function openTerminal(fd: number): number {
  const { O_NOCTTY, O_NONBLOCK, O_WRONLY } = constants;
  try {
    return openSync(`/dev/fd/${fd}`, O_WRONLY | O_NONBLOCK | O_NOCTTY);
  } catch {
    // Another user's terminal: it can only be used as it is.
    return fd;
  }
}
