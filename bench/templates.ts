import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { cp, rm } from "node:fs/promises";
import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import { promisify } from "node:util";

import { isListening } from "../src/cli/module/run/native-server.js";
import { freePort } from "../test/support/harness/free-port.js";

const ROOT = join(import.meta.dirname, "..");
/** The projects of this run. */
const created = new Set<string>();

/** A function served by its language's official SDK. */
export interface NativeServer {
  readonly pid: number;
  readonly address: string;
  stop(): Promise<void>;
}

export function templateDir(language: string): string {
  return join(ROOT, "examples", language);
}

/**
 * Creates a project from a template.
 * @param overlay a folder of `bench/guests/` whose files replace the template's
 */
export async function createProject(
  dir: string,
  language: string,
  overlay?: string,
): Promise<void> {
  const init = ["module", "init", dir, `--lang=${language}`];
  await promisify(execFile)(join(ROOT, "dist/main.js"), init);
  if (overlay !== undefined)
    await cp(join(ROOT, "bench/guests", overlay), dir, { recursive: true });
}

/** Builds a template with an optional overlay, and returns its folder. */
export async function buildTemplate(
  language: string,
  overlay?: string,
): Promise<string> {
  const dir = join(ROOT, "build/bench", overlay ?? language, "greeter");
  if (!created.has(dir)) {
    await rm(dir, { recursive: true, force: true });
    await createProject(dir, language, overlay);
    created.add(dir);
  }
  // An overlay may import packages that the template's go.mod lacks.
  const env = { ...process.env, ...(overlay && { GOFLAGS: "-mod=mod" }) };
  await promisify(execFile)(join(dir, "build"), [], { env });
  return dir;
}

/** Serves a built template through `bench/native/<language>`, and waits until it listens. */
export async function startNative(
  language: string,
  dir: string,
  env: NodeJS.ProcessEnv = {},
): Promise<NativeServer> {
  const port = await freePort();
  const child = spawn(join(ROOT, "bench/native", language), [dir, `${port}`], {
    env: { ...process.env, ...env },
    stdio: ["ignore", "ignore", "pipe"],
  });
  await once(child, "spawn");
  const ended = once(child, "close");
  let stderr = "";
  child.stderr.setEncoding("utf8").on("data", (text: string) => {
    stderr = (stderr + text).slice(-2_000);
  });
  while (!(await isListening(port))) {
    if (child.exitCode !== null || child.signalCode !== null)
      throw new Error(`the native ${language} server ended: ${stderr}`);
    await delay(200);
  }
  return {
    pid: child.pid ?? 0,
    address: `127.0.0.1:${port}`,
    async stop() {
      child.kill("SIGKILL");
      await ended;
    },
  };
}
