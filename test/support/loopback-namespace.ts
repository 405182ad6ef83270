/** A network namespace that has only a loopback interface and an OCI registry, for tools that could contact public servers. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { join } from "node:path";

import { shell } from "./harness/command.js";

/** The port is free, because the namespace is new. */
export const REGISTRY = "127.0.0.1:5000";

export type LoopbackNamespace = Awaited<ReturnType<typeof startNamespace>>;

/** @param dir gets the registry's files */
export async function startNamespace(dir: string) {
  const config = join(dir, "registry.json");
  const storage = { filesystem: { rootdirectory: join(dir, "registry") } };
  const http = { addr: REGISTRY, secret: "of uploads" };
  writeFileSync(config, JSON.stringify({ version: 0.1, storage, http }));
  const serve = 'ip link set lo up && exec docker-registry serve "$0"';
  const registry = spawn("unshare", ["--net", "sh", "-c", serve, config], {
    stdio: ["ignore", "ignore", "pipe"],
    // Do not inherit REGISTRY_* variables, which override the configuration.
    env: { PATH: process.env["PATH"] },
  });
  let log = "";
  await new Promise<void>((resolve, reject) => {
    registry.stderr.on("data", (chunk: Buffer) => {
      log += chunk.toString();
      if (log.includes("listening on")) resolve();
    });
    registry.once("error", reject);
    registry.once("exit", () => reject(new Error(`no registry: ${log}`)));
  });

  return {
    /** Runs a script in the namespace, as GitHub Actions runs a step with `shell: bash`. */
    shell: (script: string, cwd: string, env: NodeJS.ProcessEnv) =>
      shell(
        `nsenter --target ${registry.pid} --net bash -eo pipefail -c "$SCRIPT"`,
        cwd,
        { ...env, SCRIPT: script },
      ),
    async stop(): Promise<void> {
      if (registry.kill("SIGKILL")) await once(registry, "exit");
    },
  };
}
