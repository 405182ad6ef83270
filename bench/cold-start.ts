import { execFile } from "node:child_process";
import { generateKeyPairSync } from "node:crypto";
import { mkdtemp, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";

import { fromBinary } from "@bufbuild/protobuf";

import { RunFunctionResponseSchema } from "../src/gen/run_function_pb.js";
import { startDockerRegistry } from "../test/support/harness/registry/docker-registry.js";
import { type Bench, BIG_TIMEOUT, EXAMPLE_CONFIG } from "./bench.js";
import { connectFunction } from "../test/support/harness/client.js";
import { ascending, percentile } from "./percentile.js";
import { runFunctionRequest } from "./request.js";
import { startFunction } from "../test/support/harness/server.js";

const PROGRAM = fileURLToPath(new URL("../dist/main.js", import.meta.url));

/**
 * Pushes a module with precompiled code to a local registry, and measures the time from the start
 * of a process with an empty cache to its first response. Returns the median of three starts.
 */
export async function coldStartUs(
  bench: Bench,
  modulePath: string,
): Promise<number> {
  const dir = await mkdtemp(join(bench.workDir, "cold-start-"));
  const { privateKey, publicKey } = generateKeyPairSync("ed25519");
  const [keyFile, publicKeyFile] = [join(dir, "key.pem"), join(dir, "key.pub")];
  await writeFile(keyFile, privateKey.export({ type: "pkcs8", format: "pem" }));
  await writeFile(
    publicKeyFile,
    publicKey.export({ type: "spki", format: "pem" }),
  );
  const registry = await startDockerRegistry();
  try {
    const request = await pushModule(
      join(bench.moduleDir, modulePath),
      `${registry.authority}/module:v1`,
      ["--compiled-code-key", keyFile],
    );
    const samplesUs: number[] = [];
    for (let run = 0; run < 3; run++) {
      const startedAtMs = performance.now();
      const server = await startFunction({
        moduleDir: bench.moduleDir,
        cacheDir: join(dir, `cache-${run}`),
        flags: ["--compiled-code-public-key", publicKeyFile],
      });
      const client = connectFunction(server.address);
      try {
        requireSuccess(await client.call(request));
        samplesUs.push((performance.now() - startedAtMs) * 1000);
      } finally {
        client.close();
        await server.stop();
      }
    }
    return percentile(ascending(samplesUs), 50);
  } finally {
    await registry.stop();
  }
}

/** Pushes a module, and returns a request that runs it. */
export async function pushModule(
  file: string,
  target: string,
  flags: readonly string[] = [],
): Promise<Uint8Array> {
  const { stdout } = await promisify(execFile)(process.execPath, [
    PROGRAM,
    "module",
    "push",
    file,
    target,
    "--no-manifest",
    ...flags,
  ]);
  return runFunctionRequest({
    modulePath: file,
    module: { type: "OCI", oci: { ref: stdout.split("\n", 1)[0] ?? "" } },
    timeout: BIG_TIMEOUT,
    config: EXAMPLE_CONFIG,
  });
}

export function requireSuccess(response: Uint8Array): void {
  const [result] = fromBinary(RunFunctionResponseSchema, response).results;
  if (result !== undefined) throw new Error(result.message);
}
