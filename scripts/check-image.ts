// Starts the server of an image archive or .xpkg file, and runs a module in it. Needs root on Linux,
// but no container runtime.
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import path from "node:path";

import { connectFunction } from "../test/support/harness/client.js";
import { stepRequest } from "../bench/platform-steps.js";
import { fatalIn } from "../bench/response.js";
import { serveEchoModule, unpackImage } from "./lib/container.js";
import { runScript, UsageError } from "./lib/xpkg/command.mjs";
import { readImage } from "./lib/xpkg/given-files.mjs";
import type { Image } from "./lib/xpkg/image.mjs";
import { XpkgError } from "./lib/xpkg/xpkg-error.mjs";

/** The user that Crossplane runs functions as. */
const UID = 2000;
const CALL_TIMEOUT_MS = 120_000;

await runScript(
  "npx tsx scripts/check-image.ts --image <image.tar>",
  { options: { image: { type: "string" } } },
  async ({ values: { image: file } }) => {
    if (file === undefined) throw new UsageError("expected --image");
    if (process.getuid?.() !== 0)
      throw new UsageError("expected to run as root, to create mounts");
    const image = readImage("--image", file);
    const dir = await mkdtemp(path.join(tmpdir(), "check-image-"));
    try {
      await checkImage(image, dir);
    } catch (thrown) {
      throw new XpkgError(`${file}: cannot run a module: ${String(thrown)}`);
    } finally {
      await rm(dir, { recursive: true, force: true });
    }
    console.log(`${file}: runs a module`);
  },
);

async function checkImage(image: Image, dir: string): Promise<void> {
  const tree = path.join(dir, "tree");
  await unpackImage(image, tree);
  const container = await serveEchoModule(dir, { tree, image, uid: UID });
  try {
    const { address } = await container.logged("listening");
    await callModule(String(address));
  } finally {
    await container.end("SIGKILL");
  }
}

async function callModule(address: string): Promise<void> {
  const client = connectFunction(address);
  try {
    const response = await client.call(
      stepRequest({ type: "Path", path: "echo.wasm" }),
      { signal: AbortSignal.timeout(CALL_TIMEOUT_MS) },
    );
    const fatal = fatalIn(response);
    if (fatal !== null) throw new Error(fatal);
  } finally {
    client.close();
  }
}
