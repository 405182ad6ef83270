/** What a process has evicted, or failed to write, must not change what the next process serves. */
import {
  mkdirSync,
  readdirSync,
  rmSync,
  statSync,
  truncateSync,
} from "node:fs";
import path from "node:path";

import { beforeEach, describe, expect, it } from "vitest";

import { sha256 } from "../../support/digest.js";
import type { ScriptedRegistry } from "../../support/harness/registry/scripted-registry.js";
import { openScope, pinned, tagged } from "../loading.js";
import { tar } from "../oci/tar-writer.js";
import { createRig, failureOf, pull, type Rig, WASM } from "../pulling.js";

const MINUTE_MS = 60_000;
const DAY_MS = 86_400_000;
const RECORD_DIRS = ["access", "refs", "manifests"];

let rig: Rig;
let registry: ScriptedRegistry;
let repository: string;

beforeEach(async () => {
  rig = createRig();
  registry = await rig.registry();
  repository = `${registry.authority}/a/b`;
});

function filesOf(...directories: string[]): string[] {
  return directories.flatMap((directory) =>
    readdirSync(path.join(rig.cacheDir, directory))
      .filter((name) => name !== "salt")
      .map((name) => path.join(rig.cacheDir, directory, name)),
  );
}

function addModule() {
  const content = { wasm: WASM, tag: "v1", manifest: '{"abi":1}' };
  return registry.addModule("a/b", content).manifestDigest;
}

/** A container image whose module is below another layer. */
function addLayeredImage() {
  const descriptor = (mediaType: string, bytes: Uint8Array) => ({
    mediaType,
    digest: registry.addBlob(bytes),
    size: bytes.length,
  });
  return registry.addManifest("a/b", {
    schemaVersion: 2,
    mediaType: "application/vnd.oci.image.manifest.v1+json",
    config: descriptor(
      "application/vnd.oci.image.config.v1+json",
      Buffer.from("{}"),
    ),
    layers: ["fn.wasm", "LICENSE"].map((name) =>
      descriptor(
        "application/vnd.oci.image.layer.v1.tar",
        tar({ name, data: WASM }),
      ),
    ),
  });
}

async function restartInOutage(afterMs = 0) {
  await registry.stop();
  const next = rig.loader();
  next.advance(afterMs);
  return next;
}

describe.each([
  { name: "a module with a manifest", publish: addModule },
  { name: "an image with two layers", publish: addLayeredImage },
])("loader/store: $name survives a restart during an outage", ({ publish }) => {
  it("after a rollback to a release whose files were evicted", async () => {
    const source = pinned(repository, publish());
    const old = rig.loader();
    await pull(old, source);
    old.advance(DAY_MS);
    // A sweep can stop before it reaches the module.
    for (const file of filesOf("blobs", ...RECORD_DIRS))
      if (!file.endsWith(sha256(WASM).slice(-64))) rmSync(file);

    await pull(old, source);

    const next = await restartInOutage(DAY_MS);
    expect((await pull(next, source)).bytes).toEqual(WASM);
  });

  it("with only the files that its calls mark as used", async () => {
    const source = pinned(repository, publish());
    const old = rig.loader();
    await pull(old, source);
    for (let call = 0; call < 6; call += 1) {
      old.advance(30 * MINUTE_MS);
      await pull(old, source);
    }

    const uses = [...old.loader.usesSince(performance.now() + 60 * MINUTE_MS)];
    for (const file of filesOf("blobs"))
      if (!uses.some(({ digest }) => file.endsWith(digest.slice(-64))))
        rmSync(file);
    for (const file of filesOf(...RECORD_DIRS))
      if (statSync(file).mtimeMs < Date.now() + 60 * MINUTE_MS) rmSync(file);

    const next = await restartInOutage(DAY_MS);
    expect((await pull(next, source)).bytes).toEqual(WASM);
  });

  it("after its records could not be written at first", async () => {
    const source = pinned(repository, publish());
    const old = rig.loader();
    const manifests = path.join(rig.cacheDir, "manifests");
    rmSync(manifests, { recursive: true });
    const { manifest } = await pull(old, source);
    mkdirSync(manifests);

    old.advance(MINUTE_MS);
    await pull(old, source);

    const stored = () =>
      filesOf("manifests").filter((file) => file.includes("sha256-"));
    await expect.poll(stored).toHaveLength(manifest === null ? 1 : 2);
    expect((await pull(await restartInOutage(), source)).bytes).toEqual(WASM);
  });
});

it("loader/store: downloads a module again if it was evicted before a retried compile", async () => {
  const source = pinned(repository, addModule());
  const context = { credentialOf: () => null, redirectPolicy: null };
  const { module } = await rig
    .loader()
    .loader.resolve(source, context, openScope());
  rmSync((await module.locate()).filePath);

  expect(statSync((await module.locate()).filePath).size).toBe(WASM.length);
});

describe("loader/store: a tag's refusal", () => {
  async function refuseTag() {
    const expectedDigest = addModule();
    const source = tagged(`${repository}:v1`, { expectedDigest });
    await pull(rig.loader(), source);
    const earlier = filesOf("access");
    let isDeleted = true;
    registry.intercept((request) =>
      isDeleted && request.path.endsWith("/v1")
        ? { status: 404, body: '{"errors":[{"code":"MANIFEST_UNKNOWN"}]}' }
        : "pass",
    );
    // Neither this process nor its step knows the cached image.
    await failureOf(
      pull(rig.loader(), { ...source, expectedDigest: sha256("next") }),
    );
    isDeleted = false;
    const added = filesOf("access").filter((file) => !earlier.includes(file));
    return { added, expectedDigest, old: rig.loader(), source };
  }

  it("lasts as long as the access record that it restricts", async () => {
    const { added, expectedDigest, source } = await refuseTag();
    expect(added).toHaveLength(1);
    rmSync(added[0]);

    const next = await restartInOutage();

    const { detail } = await failureOf(pull(next, source));
    expect(detail).toContain("refused the last request");
    expect(
      (await pull(next, pinned(repository, expectedDigest))).bytes,
    ).toEqual(WASM);
  });

  it("counts if its file is empty, as on a full volume", async () => {
    const { added, source } = await refuseTag();
    const { manifestDigest } = registry.addModule("a/b", { wasm: WASM });
    await pull(rig.loader(), pinned(repository, manifestDigest));
    truncateSync(added[0]);

    const other = { ...source, expectedDigest: manifestDigest };
    const { detail } = await failureOf(pull(await restartInOutage(), other));

    expect(detail).toContain("refused the last request");
  });

  it("ends for every digest when the registry serves the tag again", async () => {
    const { old, source } = await refuseTag();
    registry.addModule("a/b", { wasm: WASM, tag: "v1" });
    await pull(old, tagged(`${repository}:v1`));

    expect((await pull(await restartInOutage(), source)).bytes).toEqual(WASM);
  });

  it("is not restored by a peer that has missed its end", async () => {
    const { added, old, source } = await refuseTag();
    const name = path.basename(added[0]);
    const running = old.loader.downloadCache();
    const content = await running.records.access.peek(name);
    old.advance(1000);
    await pull(old, source);

    const next = await restartInOutage();
    const record = [`access/${name}`, content, Date.now()] as const;
    expect(await running.addRecord(...record)).toBe(false);
    expect(await next.loader.downloadCache().addRecord(...record)).toBe(true);

    expect((await pull(next, source)).bytes).toEqual(WASM);
  });
});
