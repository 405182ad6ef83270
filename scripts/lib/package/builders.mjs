import { spawnSync } from "node:child_process";

import { run } from "../run.mjs";
import { UsageError } from "../xpkg/command.mjs";
import { XpkgError } from "../xpkg/xpkg-error.mjs";

const BUILDERS = ["docker", "podman", "buildah"];
const PROBE_TIMEOUT_MS = 30_000;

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
    const { error, status, stderr } = spawnSync(builder, ["info"], {
      encoding: "utf8",
      timeout: PROBE_TIMEOUT_MS,
    });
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
 * Builds the Dockerfile, and saves the image in the format of `docker save`.
 *
 * @param {import("../setup.mjs").Machine} machine
 * @param {ImageBuild} build
 * @param {string} archive must not exist
 * @returns {Promise<void>} rejects with SetupError
 */
export async function buildImage(machine, build, archive) {
  const { builder, platform, buildArgs } = build;
  const tag = `localhost/function-wasm:${platform.replace("/", "-")}`;
  if ((platform === "linux/arm64") !== (machine.arch === "arm64"))
    machine.log(
      `building for ${platform} needs emulation on this machine, which is slow; --platform selects your nodes' architecture`,
    );
  const options = [
    ...["--platform", platform, "--tag", tag],
    // The others cache layers by default.
    ...(builder === "buildah" ? ["--layers"] : []),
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
  await run(machine, [builder, ...save], { what: "image export", ...output });
}
