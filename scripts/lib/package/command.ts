/** The steps of `npm run package`. It pushes with the CLI's registry client. */
import { readdir, readFile, stat } from "node:fs/promises";
import { join } from "node:path";

import { Command } from "commander";

import {
  type ExitCode,
  withExitCode,
} from "../../../src/cli/common/exit-code.js";
import { openPublisher } from "../../../src/cli/common/open-publisher.js";
import { readReference } from "../../../src/cli/common/references.js";
import { withTemporaryDir } from "../../../src/cli/files/temporary-dir.js";
import type { Clock, Digest } from "../../../src/common/ports.js";
import { createRequestScope } from "../../../src/common/request-scope.js";
import { addFlags } from "../../../src/config/config.js";
import { commandFlags } from "../../../src/config/flag-groups.js";
import {
  expectStatus,
  type PushRepository,
} from "../../../src/loader/oci/push/push-repository.js";
import { uploadBlob } from "../../../src/loader/oci/push/upload-blob.js";
import {
  findTag,
  uploadManifest,
} from "../../../src/loader/oci/push/upload-manifest.js";
import { readSettings, schemeOptions } from "../../../src/runtime/settings.js";
import { run } from "../run.mjs";
import type { Machine } from "../setup.mjs";
import { blobPath } from "../xpkg/oci-layout.mjs";
import { buildImage, type ImageBuild } from "./builders.mjs";

const FORM = "registry/repository:tag";
const clock: Clock = {
  nowMs: () => Date.now(),
  monotonicMs: () => performance.now(),
};
const scope = createRequestScope({ deadlineAtMs: Infinity });

/** Prints progress to stderr, and the Helm command to stdout. */
export function buildAndPush(
  machine: Machine,
  image: ImageBuild,
  reference: string,
  registryFlags: readonly string[],
): Promise<ExitCode> {
  return withExitCode("package", async (print) => {
    const { env } = machine;
    const command = addFlags(new Command(), commandFlags.pin);
    const settings = readSettings(
      command.parse(registryFlags, { from: "user" }),
      env,
    );
    const ref = readReference(reference, schemeOptions(settings), FORM);
    const { tag } = ref;
    if (tag === null || ref.digest !== null)
      throw new Error(`reference: expected ${FORM}, got ${ref.text}`);

    const publisher = openPublisher(settings, { clock, env }, print);
    try {
      await requirePushAccess(await publisher.uploadTo(ref, scope));
      const digest = await withTemporaryDir(async (dir) => {
        const layout = await buildPackage(
          { ...machine, log: print },
          image,
          dir,
        );
        print(`pushing ${ref.text}`);
        // A credential helper's token may have expired during the build.
        return await pushLayout(
          layout,
          tag,
          await publisher.uploadTo(ref, scope),
        );
      });
      print("pushed; install it with:");
      console.log(
        `helm install function-wasm charts/function-wasm --namespace crossplane-system --set package=${ref.location}:${tag}@${digest}`,
      );
    } finally {
      await publisher.close();
    }
  });
}

/** Opens an upload and abandons it, so that a missing login fails before the long build. */
async function requirePushAccess(repository: PushRepository): Promise<void> {
  const url = new URL("blobs/uploads/", repository.baseUrl);
  const response = await repository.send(
    { method: "POST", url, headers: {}, body: null },
    scope,
  );
  await expectStatus(response, 202, repository);
  await response.discard();
}

/** Returns the directory of the package's OCI layout. */
async function buildPackage(
  machine: Machine,
  image: ImageBuild,
  dir: string,
): Promise<string> {
  const [archive, layout] = [join(dir, "image.tar"), join(dir, "oci")];
  const runScript = (name: string, ...args: string[]) =>
    run(machine, [process.execPath, `scripts/${name}.mjs`, ...args], {
      what: name,
      onOutputLine: machine.log,
    });
  await buildImage(machine, image, archive);
  await runScript("build-xpkg", "--image", archive, "--oci-layout", layout);
  await runScript("check-xpkg", layout);
  return layout;
}

/** Pushes a layout with one image unchanged, which keeps the annotation of the package layer. */
async function pushLayout(
  layout: string,
  tag: string,
  repository: PushRepository,
): Promise<Digest> {
  const index = await readFile(join(layout, "index.json"), "utf8");
  const { manifests } = JSON.parse(index) as {
    manifests: [{ digest: Digest }];
  };
  const imageDigest = manifests[0].digest;
  for (const hex of await readdir(join(layout, "blobs/sha256"))) {
    const digest: Digest = `sha256:${hex}`;
    if (digest === imageDigest) continue;
    const filePath = join(layout, blobPath(digest));
    const { size: sizeBytes } = await stat(filePath);
    const body = { kind: "file", filePath, sizeBytes } as const;
    await uploadBlob({ digest, sizeBytes, body }, repository, scope);
  }
  const before = (await findTag(tag, repository, scope))?.digest ?? null;
  if (before !== imageDigest) {
    const manifestBytes = await readFile(join(layout, blobPath(imageDigest)));
    await uploadManifest(
      tag,
      { imageDigest, manifestBytes },
      before,
      repository,
      scope,
    );
  }
  return imageDigest;
}
