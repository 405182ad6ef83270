/** The result of checking a pin against a Kustomize overlay. */
import { relative } from "node:path";

import { escaped } from "../../common/errors.js";
import type { NamedModule } from "./named-modules.js";
import { warningText } from "../common/diagnostics.js";
import { stderrPrinter } from "../common/exit-code.js";

export interface Finding {
  readonly module: NamedModule;
  /** The absolute path of the file that changes `ref`. */
  readonly file: string;
  /** Only a certain conflict fails the command. The others are printed as warnings. */
  readonly isCertain: boolean;
  readonly text: string;
}

const MAX_PATH_CHARS = 4096;

/** Formats a path for messages. */
export function pathText(path: string): string {
  return escaped(relative(".", path), MAX_PATH_CHARS);
}

/** The flag that ignores a file. A pattern cannot start with `..`, so it is absolute in that case. */
export function excludeFlag(path: string): string {
  const name = pathText(path);
  return `--exclude ${name.startsWith("..") ? escaped(path, MAX_PATH_CHARS) : name}`;
}

/** The distinct messages of the certain conflicts, and of the warnings. */
export function messagesOf(findings: readonly Finding[]): {
  readonly conflicts: readonly string[];
  readonly warnings: readonly string[];
} {
  const conflicts = new Set<string>();
  const warnings = new Set<string>();
  for (const { isCertain, text } of findings)
    (isCertain ? conflicts : warnings).add(text);
  return { conflicts: [...conflicts], warnings: [...warnings] };
}

export const printError = stderrPrinter("pin");

export function printWarning(text: string): void {
  printError(warningText(text));
}
