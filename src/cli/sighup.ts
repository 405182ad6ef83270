import { closeSync, openSync } from "node:fs";
import { isatty } from "node:tty";

import { errnoOf } from "../common/errors.js";

/** A shell that ends tells its programs before it closes its terminal. */
const CLOSING_MS = 100;

/**
 * Tells the two meanings of SIGHUP apart: that the terminal closed in which the program runs, and,
 * for one that has none, that it is to read its files again. Called before the first signal can come.
 */
export function createHangUps(): {
  readonly onTerminalClosed: (listener: () => void) => void;
  readonly onReload: (listener: () => void) => void;
} {
  const terminals = [0, 1, 2].filter((fd) => isatty(fd));
  // `nohup` leaves none of the three at the terminal, and `setsid` no terminal to be told of.
  const hasTerminal = terminals.length > 0 && !isTerminalClosed();

  // Node sets terminals back at its end, and aborts over one that is closed.
  process.on("exit", () => {
    for (const fd of terminals) if (!isatty(fd)) closeSync(fd);
  });

  function listen(wantsClosed: boolean, listener: () => void): void {
    process.on("SIGHUP", () => {
      setTimeout(() => {
        const isClosed = hasTerminal && isTerminalClosed();
        if (isClosed === wantsClosed) listener();
      }, CLOSING_MS);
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

/** Also true when there never was one. */
function isTerminalClosed(): boolean {
  try {
    closeSync(openSync("/dev/tty", "r"));
    return false;
  } catch (thrown) {
    return ["ENXIO", "EIO", "ENOENT"].includes(errnoOf(thrown));
  }
}
