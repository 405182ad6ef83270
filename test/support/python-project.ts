import { homedir } from "node:os";
import { join } from "node:path";

import { expect } from "vitest";

import { shell } from "./harness/command.js";
import { missingTool } from "./tools.js";

/** The user's cache of native extensions. Tests share it, because building them takes minutes. */
export const PYTHON_EXTENSIONS =
  process.env["FUNCTION_WASM_PYTHON_EXTENSIONS"] ??
  join(
    process.env["XDG_CACHE_HOME"] ?? join(homedir(), ".cache"),
    "function-wasm-python",
  );

/** Whether to skip the tests that need the Python template's native extensions. */
export function missingPythonTools(): boolean {
  return (["python3", "clang", "wasm32-wasip2"] as const).some(missingTool);
}

/**
 * Installs a project's dependencies, and marks their bytecode as compiled. The first `./build` then
 * imports the function once instead of twice, and the only side effect is a larger module.
 */
export async function skipBytecodePass(
  dir: string,
  venv: string,
  env: NodeJS.ProcessEnv = {},
): Promise<void> {
  const script = [
    "from pathlib import Path",
    "from wasmfn.builder.environment import prepare",
    `prepare(Path("${venv}").absolute()).bytecode_stamp.touch()`,
  ].join("; ");
  const { code, output } = await shell(`python3 -B -c '${script}'`, dir, env);
  expect(code, output).toBe(0);
}
