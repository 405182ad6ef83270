import { closeSync, openSync } from "node:fs";
import { isatty } from "node:tty";

import { errnoOf } from "../common/errors.js";

/**
 * An exiting shell sends SIGHUP before it closes its terminal, so the terminal is checked after
 * this delay.
 */
const TERMINAL_CLOSE_DELAY_MS = 100;

/**
 * Distinguishes the two meanings of SIGHUP: the controlling terminal closed, or the process should
 * reload its files. Call it before the first signal can arrive.
 */
export function createSighupHandlers(): {
  readonly onTerminalClosed: (listener: () => void) => void;
  readonly onReload: (listener: () => void) => void;
} {
  const terminals = [0, 1, 2].filter((fd) => isatty(fd));
  // Under `nohup` no standard stream is a terminal, and under `setsid` there is no controlling
  // terminal.
  const hasTerminal = terminals.length > 0 && !isTerminalClosed();

  // Node restores terminal settings on exit and aborts if the terminal is closed.
  process.on("exit", () => {
    for (const fd of terminals) if (!isatty(fd)) closeSync(fd);
  });

  function listen(wantsClosed: boolean, listener: () => void): void {
    process.on("SIGHUP", () => {
      setTimeout(() => {
        const isClosed = hasTerminal && isTerminalClosed();
        if (isClosed === wantsClosed) listener();
      }, TERMINAL_CLOSE_DELAY_MS);
    });
  }

  return {
    onTerminalClosed: (listener) => {
      listen(true, listener);
    },
    onReload: (listener) => {
      listen(false, listener);
    },
  };
}

/** Also true if the process never had a controlling terminal. */
function isTerminalClosed(): boolean {
  try {
    closeSync(openSync("/dev/tty", "r"));
    return false;
  } catch (thrown) {
    return ["ENXIO", "EIO", "ENOENT"].includes(errnoOf(thrown));
  }
}
