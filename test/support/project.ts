import {
  mkdirSync,
  mkdtempSync,
  realpathSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";

import { expect, onTestFinished } from "vitest";

import { root } from "./committed-files.js";
import { shell } from "./shell.js";

/** The built CLI, for a shell command. */
export const CLI = `node "${root}/dist/main.js"`;

/** Encodes text as Windows PowerShell's `>` does. */
export const utf16 = (text: string) =>
  Buffer.from(`\ufeff${text.replaceAll("\n", "\r\n")}`, "utf16le");

/** A temporary folder for one test. Objects are written as JSON. */
export function project(files: Record<string, unknown>, env = {}) {
  const dir = realpathSync(mkdtempSync(join(tmpdir(), "project-")));
  onTestFinished(() => rmSync(dir, { recursive: true }));
  function write(more: Record<string, unknown>) {
    for (const [file, content] of Object.entries(more)) {
      const isRaw =
        typeof content === "string" || content instanceof Uint8Array;
      mkdirSync(dirname(join(dir, file)), { recursive: true });
      writeFileSync(join(dir, file), isRaw ? content : JSON.stringify(content));
    }
  }
  /** Returns the output of a shell command that must exit with `want`. */
  async function run(command: string, want = 0): Promise<string> {
    const { code, output } = await shell(command, dir, env);
    expect(code, output).toBe(want);
    return output;
  }
  write(files);
  return { dir, run, write };
}
