import { spawnSync } from "node:child_process";
import { randomUUID } from "node:crypto";

import { COMMIT_VARIABLE, sourceCommit } from "../commit.mjs";
import { run } from "../run.mjs";
import { UsageError } from "../xpkg/command.mjs";
import { XpkgError } from "../xpkg/xpkg-error.mjs";

/** For each builder, the template with which `info` prints the memory of its machine in bytes. */
const MEMORY_TEMPLATES = new Map([
  ["docker", "{{.MemTotal}}"],
  ["podman", "{{.Host.MemTotal}}"],
  ["buildah", "{{.host.MemTotal}}"],
]);
const BUILDERS = [...MEMORY_TEMPLATES.keys()];
const PROBE_TIMEOUT_MS = 30_000;
const GIBIBYTE = 1024 ** 3;
/** One `rustc` takes 2.3 GiB. A machine with 4 GiB reports less, because its kernel keeps some. */
const MIN_MEMORY_BYTES = 3.5 * GIBIBYTE;

/**
 * @typedef {object} ImageBuild
 * @property {string} builder
 * @property {string} platform
 * @property {readonly string[]} buildArgs
 */

/**
 * Returns the first image builder that works. A Docker client without a daemon does not.
 *
 * @param {string | undefined} wanted the value of `--builder`
 * @returns {string}
 * @throws {UsageError | XpkgError}
 */
export function findBuilder(wanted) {
  if (wanted !== undefined && !BUILDERS.includes(wanted))
    throw new UsageError(
      `--builder: expected one of ${BUILDERS.join(", ")}, got ${wanted}`,
    );
  const problems = [];
  for (const builder of wanted === undefined ? BUILDERS : [wanted]) {
    const { error, status, stderr } = probe(builder, "info");
    if (status === 0) return builder;
    problems.push(
      error !== undefined && "code" in error && error.code === "ENOENT"
        ? `${builder} is not installed`
        : `\`${builder} info\` failed: ${error?.message ?? stderr.trim()}`,
    );
  }
  throw new XpkgError(
    ["building the image needs Docker, Podman or buildah:", ...problems].join(
      "\n  ",
    ),
  );
}

/**
 * Refuses a builder whose machine is too small, because `rustc` would be killed minutes into the
 * build. A builder that does not report its memory passes.
 *
 * @param {string} builder
 * @throws {XpkgError}
 */
export function requireMemory(builder) {
  const template = MEMORY_TEMPLATES.get(builder) ?? "";
  const bytes = Number(probe(builder, "info", "--format", template).stdout);
  if (!(bytes > 0 && bytes < MIN_MEMORY_BYTES)) return;
  const remedy =
    builder === "podman"
      ? "for a Podman machine, stop it and run `podman machine set --memory 4096`"
      : "give its virtual machine more, or build on a larger machine";
  throw new XpkgError(
    `${builder} has ${(bytes / GIBIBYTE).toFixed(1)} GiB of memory, expected at least 4 GiB to compile the image: ${remedy}`,
  );
}

/**
 * Builds the Dockerfile, and saves the image in the format of `docker save`.
 *
 * @param {import("../setup.mjs").Machine} machine
 * @param {ImageBuild} build
 * @param {string} archive must not exist
 * @returns {Promise<void>} rejects with SetupError
 */
export async function buildImage(machine, build, archive) {
  const { builder, platform, buildArgs } = build;
  // The tag is unique, so that the export can never find the image of another run.
  const tag = `localhost/function-wasm:${randomUUID()}`;
  if ((platform === "linux/arm64") !== (machine.arch === "arm64"))
    machine.log(
      `building for ${platform} needs emulation on this machine, which is slow; --platform selects your nodes' architecture. On Apple silicon, enable Rosetta for the builder, because rustc crashes under QEMU`,
    );
  const hasBuildx =
    builder === "docker" && probe(builder, "buildx", "version").status === 0;
  const options = [
    "--platform",
    platform,
    "--tag",
    tag,
    // Otherwise a container or remote builder keeps the image in its own cache.
    ...(hasBuildx ? ["--load"] : []),
    // The others cache layers by default.
    ...(builder === "buildah" ? ["--layers"] : []),
    `--build-arg=${COMMIT_VARIABLE}=${sourceCommit(machine.root, machine.env)}`,
    ...buildArgs.map((value) => `--build-arg=${value}`),
  ];
  const output = { onOutputLine: machine.log };
  await run(machine, [builder, "build", ...options, "."], {
    what: "image build",
    ...output,
  });
  const save =
    builder === "buildah"
      ? ["push", tag, `docker-archive:${archive}`]
      : ["save", "--output", archive, tag];
  try {
    await run(machine, [builder, ...save], { what: "image export", ...output });
  } finally {
    probe(builder, "rmi", tag);
  }
}

/**
 * Runs a short command whose failure the caller may ignore.
 *
 * @param {string} builder
 * @param {string[]} args
 * @returns {import("node:child_process").SpawnSyncReturns<string>}
 */
function probe(builder, ...args) {
  return spawnSync(builder, args, {
    encoding: "utf8",
    timeout: PROBE_TIMEOUT_MS,
  });
}
