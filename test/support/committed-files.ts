import { execFileSync } from "node:child_process";
import { readFileSync } from "node:fs";
import path from "node:path";

/** The repository's root directory. */
export const root = path.resolve(import.meta.dirname, "../..");

/** Lists all tracked and untracked, non-ignored files, relative to the root. */
export function committedFiles(): string[] {
  const args = ["ls-files", "-z", "--cached", "--others", "--exclude-standard"];
  const deleted = ["ls-files", "-z", "--deleted"];
  const gone = new Set(gitFiles(deleted));
  return gitFiles(args).filter((file) => !gone.has(file));
}

/** Reads a file, given its path relative to the root. */
export function textOf(file: string): string {
  return readFileSync(path.join(root, file), "utf8");
}

function gitFiles(args: string[]): string[] {
  const output = execFileSync("git", args, { cwd: root, encoding: "utf8" });
  return output.split("\0").filter((file) => file !== "");
}

/** Converts documented output to a pattern, in which `…` matches anything. */
export function patternOf(text: string): RegExp {
  const escaped = text.trimEnd().replace(/[\\^$.*+?()[\]{}|]/gu, "\\$&");
  return new RegExp(escaped.replaceAll("…", ".*"), "u");
}
