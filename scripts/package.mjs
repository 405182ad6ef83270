// `npm run package`: installs the npm packages, and then runs lib/package/command.ts, which needs
// them. Nothing is compiled on this machine, so it needs no Rust.
import { checkNode } from "./lib/node-version.mjs";

const tooOld = checkNode(process.versions.node);
if (tooOld !== null) {
  console.error("setup: " + tooOld);
  process.exit(1);
}

const { installPackages } = await import("./lib/packages.mjs");
const { reportFailure, thisMachine } = await import("./lib/setup.mjs");
const { findBuilder, requireMemory } =
  await import("./lib/package/builders.mjs");
const { runScript, UsageError } = await import("./lib/xpkg/command.mjs");

const USAGE = `npm run package -- <registry/repository:tag> [options]

Builds the image and the Crossplane package, pushes it, and prints the command that installs it.
The builder needs 4 GiB of memory. Credentials come from docker login, podman login or buildah login.

  --platform <platform>       linux/amd64 (default) or linux/arm64
  --builder <program>         docker, podman or buildah (default: the first that works)
  --build-arg <name=value>    replace a base image of the Dockerfile; repeatable
  --insecure-registry <host>  push with plain HTTP
  --registry-ca <host=file>   trust a private CA`;

await runScript(
  USAGE,
  {
    allowPositionals: true,
    options: {
      platform: { type: "string", default: "linux/amd64" },
      builder: { type: "string" },
      "build-arg": { type: "string", multiple: true, default: [] },
      "insecure-registry": { type: "string" },
      "registry-ca": { type: "string" },
    },
  },
  async ({ positionals, values }) => {
    const [reference] = positionals;
    if (reference === undefined || positionals.length > 1)
      throw new UsageError(`expected one reference, got ${positionals.length}`);
    const { platform, "build-arg": buildArgs } = values;
    if (!["linux/amd64", "linux/arm64"].includes(platform))
      throw new UsageError(
        `--platform: expected linux/amd64 or linux/arm64, got ${platform}`,
      );
    const builder = findBuilder(values.builder);
    requireMemory(builder);
    const machine = thisMachine();
    await installPackages(machine, { install: true });

    const { register } = await import("tsx/esm/api");
    register();
    const { buildAndPush } = await import("./lib/package/command.js");
    const registryFlags = Object.entries(values)
      .filter(([name]) => name.includes("registry"))
      .map(([name, value]) => `--${name}=${String(value)}`);
    const image = { builder, platform, buildArgs };
    process.exitCode = await buildAndPush(
      machine,
      image,
      reference,
      registryFlags,
    );
  },
).catch((/** @type {unknown} */ thrown) => {
  reportFailure(thrown);
  process.exitCode = 1;
});
