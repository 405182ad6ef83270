/** Temporary directories, with helpers to write files and to run commands in them. */
import {
  mkdirSync,
  mkdtempSync,
  realpathSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";

import { beforeAll, expect } from "vitest";

import { SHARED_CACHE } from "../shared-cache.js";
import { installCli, runCommand, shell } from "./command.js";

const created: string[] = [];

/** Creates an empty directory, which is removed after the file's last test. */
export function tempDir(prefix = "test-"): string {
  const dir = realpathSync(mkdtempSync(join(tmpdir(), prefix)));
  created.push(dir);
  return dir;
}

export function removeTempDirs(): void {
  for (const dir of created.splice(0))
    rmSync(dir, { recursive: true, force: true });
}

/** Encodes text as Windows PowerShell's `>` does. */
export const utf16 = (text: string) =>
  Buffer.from(`\ufeff${text.replaceAll("\n", "\r\n")}`, "utf16le");

/** A directory for one test, in which commands have the user's toolchains. */
export function project(files: Record<string, unknown>, env = {}) {
  const dir = tempDir("project-");
  function write(more: Record<string, unknown>) {
    for (const [file, content] of Object.entries(more))
      writeContent(join(dir, file), content);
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

/** Creates a temporary directory with these files. */
export const dirOf = (files = {}): string => project(files).dir;

/** A directory for a suite, in which commands have `function-wasm` and none of the user's settings. */
export function useWorkspace() {
  let dir = "";
  beforeAll(() => {
    dir = tempDir();
    installCli(dir);
  });
  const at = (name: string) => join(dir, name);
  const env = () => ({
    PATH: `${at("bin")}:${process.env["PATH"]}`,
    ...SHARED_CACHE,
    DOCKER_CONFIG: dir,
  });
  const sh = (line: string) =>
    runCommand(["sh", "-c", line], { cwd: dir, env: env() });
  return {
    at,
    env,
    sh,
    run: (args: string) => sh(`function-wasm ${args}`),
    write: (name: string, content: unknown, mode?: number) =>
      writeContent(at(name), content, mode),
  };
}

/** Creates missing directories, and writes an object as JSON. */
function writeContent(file: string, content: unknown, mode?: number): void {
  const isRaw = typeof content === "string" || content instanceof Uint8Array;
  mkdirSync(dirname(file), { recursive: true });
  writeFileSync(file, isRaw ? content : JSON.stringify(content), { mode });
}
