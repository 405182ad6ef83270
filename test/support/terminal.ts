import { spawn } from "node:child_process";
import { once } from "node:events";

/** A program in the foreground of its own pseudo-terminal. */
export interface Terminal {
  /** The program's output so far. */
  readonly screen: () => string;
  /** Closes the terminal, even if the program is still running. */
  close(): void;
  /** The program's exit code, or the negated number of the signal that killed it. */
  readonly ended: Promise<number>;
}

/**
 * Copies a terminal's output, and closes the terminal when stdin closes or the program exits. EOF
 * does not close the terminal, because nohup detaches from the terminal before it ignores SIGHUP.
 */
const WINDOW = `
import os, pty, select, sys
pid, terminal = pty.fork()
if pid == 0:
    os.execvp(sys.argv[1], sys.argv[1:])
open_files, ended, status = [0, terminal], 0, 0
while not ended:
    ready, _, _ = select.select(open_files, [], [], 0.1)
    if 0 in ready:
        break
    if terminal in ready:
        try:
            os.write(1, os.read(terminal, 65536))
        except OSError:
            open_files = [0]
    elif terminal not in open_files:
        ended, status = os.waitpid(pid, os.WNOHANG)
os.close(terminal)
if not ended:
    _, status = os.waitpid(pid, 0)
print("\\nexit", os.waitstatus_to_exitcode(status), flush=True)
`;

export function openTerminal(
  command: readonly string[],
  options: { readonly cwd: string },
): Terminal {
  const window = spawn("python3", ["-c", WINDOW, ...command], {
    ...options,
    env: { PATH: process.env["PATH"] },
  });
  let screen = "";
  window.stdout.setEncoding("utf8").on("data", (text: string) => {
    screen += text;
  });
  return {
    screen: () => screen,
    close: () => window.stdin.end(),
    ended: once(window, "close").then(() =>
      Number(/\nexit (?<code>-?\d+)\n$/.exec(screen)?.groups?.["code"]),
    ),
  };
}
