import { readdirSync, utimesSync, writeFileSync } from "node:fs";
import path from "node:path";
import { beforeEach, describe, expect, it } from "vitest";
import { startSweeper } from "../../../src/loader/store/sweeper.js";
import type { Clock, ModuleSource } from "../../../src/common/ports.js";
import { recordingLogger, recordingMetrics } from "../../function/fixtures.js";
import type { ScriptedRegistry } from "../../support/harness/registry/scripted-registry.js";
import { atUrl, pinned, tagged, type TestLoader } from "../loading.js";
import { addImageOf, packed } from "../one-layer.js";
import { createRig, pull, type Rig, WASM } from "../pulling.js";
import { sha256 } from "../../support/digest.js";

const TWO_HOURS_MS = 7_200_000;
const MANIFEST = '{"abi":1}';
const UNUSED = sha256("unused").replace(":", "-");

const clock: Clock = {
  nowMs: () => Date.now(),
  monotonicMs: () => performance.now(),
};

let rig: Rig;
let registry: ScriptedRegistry;

beforeEach(async () => {
  rig = createRig();
  registry = await rig.registry();
});

/** Backdates every cached file by two hours, then sweeps once with a one-byte limit. */
async function sweepAll({ loader }: TestLoader): Promise<void> {
  const blobs = path.join(rig.cacheDir, "blobs");
  writeFileSync(path.join(blobs, UNUSED), "unused");
  for (const { directory } of loader.directories())
    age(directory, readdirSync(directory));
  const { logger } = recordingLogger();
  const sweeper = startSweeper(
    {
      cacheDir: rig.cacheDir,
      directories: () => loader.directories(),
      maxBytes: 1,
      compiledDir: path.join(rig.cacheDir, "compiled"),
      usesSince: (atMs) => loader.usesSince(atMs),
    },
    clock,
    logger,
    recordingMetrics(),
  );
  await expect.poll(() => readdirSync(blobs)).not.toContain(UNUSED);
  await sweeper.close();
}

function age(directory: string, names: readonly string[]): void {
  const atS = (Date.now() - TWO_HOURS_MS) / 1000;
  for (const name of names) utimesSync(path.join(directory, name), atS, atS);
}

describe("loader/store/sweeper: a sweep", () => {
  it.each<{ name: string; publish: () => ModuleSource }>([
    {
      name: "a pinned image with a module manifest",
      publish() {
        const { manifestDigest } = registry.addModule("a/b", {
          wasm: WASM,
          manifest: MANIFEST,
        });
        return pinned(`${registry.authority}/a/b`, manifestDigest);
      },
    },
    {
      name: "a tag",
      publish() {
        registry.addModule("a/b", { wasm: WASM, tag: "v1" });
        return tagged(`${registry.authority}/a/b:v1`);
      },
    },
    {
      name: "a module in a tar archive",
      publish() {
        const digest = addImageOf(packed(WASM), registry);
        return pinned(`${registry.authority}/a/b`, digest);
      },
    },
    {
      name: "a URL with a module manifest",
      publish() {
        registry.intercept(({ path: requestPath }) =>
          requestPath.endsWith(".json")
            ? { status: 200, body: MANIFEST }
            : { status: 200, body: WASM },
        );
        return atUrl(`${registry.url}/m.wasm`, sha256(WASM), {
          href: `${registry.url}/m.json`,
          digest: sha256(MANIFEST),
        });
      },
    },
  ])(
    "keeps everything needed to pull $name offline while it is in use",
    async ({ publish }) => {
      const source = publish();
      const first = rig.loader();
      const online = await pull(first, source);

      await sweepAll(first);
      await registry.stop();
      const offline = await pull(rig.loader(), source);

      expect(online.bytes).toEqual(WASM);
      expect(offline).toEqual(online);
    },
  );
});
