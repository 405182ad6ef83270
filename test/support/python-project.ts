import { spawn } from "node:child_process";
import { once } from "node:events";
import { homedir } from "node:os";
import { join } from "node:path";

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

/** Runs a shell command in a project. `output` has stdout and stderr. */
export async function shell(
  command: string,
  cwd: string,
  env: NodeJS.ProcessEnv = {},
): Promise<{ code: number | null; output: string }> {
  const child = spawn("bash", ["-c", `exec 2>&1; ${command}`], {
    cwd,
    env: { ...process.env, ...env },
    stdio: ["ignore", "pipe", "ignore"],
  });
  const chunks = child.stdout.setEncoding("utf8").toArray();
  const [code] = (await once(child, "close")) as [number | null];
  return { code, output: (await chunks).join("") };
}
