import { spawnSync } from "node:child_process";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import { afterAll, beforeAll, beforeEach, describe, expect, it } from "vitest";

import { imageArchive } from "../../../scripts/lib/xpkg/image-archive.mjs";
import { root } from "../../support/committed-files.js";
import { smallImage } from "../scripts/xpkg-images.js";
import {
  DOCKER_REGISTRY_LOGIN,
  startDockerRegistry,
} from "../../support/harness/registry/docker-registry.js";
import { missingTool } from "../../support/tools.js";
import { tempDir } from "../../support/harness/workspace.js";

const LOGIN = Object.values(DOCKER_REGISTRY_LOGIN).join(":");

// The builders are scripted, because the Dockerfile's base images need the internet. The `platforms`
// workflow runs the command with Docker.
describe.skipIf(["docker-registry", "helm", "skopeo"].some(missingTool))(
  "npm run package",
  () => {
    let registry;
    let dir;
    beforeAll(async () => {
      registry = await startDockerRegistry({ auth: DOCKER_REGISTRY_LOGIN });
    });
    afterAll(() => registry.stop());
    beforeEach(() => {
      dir = tempDir();
      writeFileSync(join(dir, "image.tar"), imageArchive(smallImage()));
      const auths = { [registry.authority]: { auth: btoa(LOGIN) } };
      writeFileSync(join(dir, "config.json"), JSON.stringify({ auths }));
    });

    /** Like Docker's container driver, the builder stores an image only with `--load`. */
    function install(builder, failingCommand = "none", memoryMib = 3900) {
      const isStored =
        builder === "docker" && failingCommand !== "buildx"
          ? '"$*" != "${*#--load}"'
          : '"$*" = "${*#--load}"';
      const script = `#!/bin/bash
      case $1 in
        ${failingCommand}) echo "${builder} is broken" >&2; exit 1 ;;
        info) echo ${memoryMib * 1024 * 1024} ;;
        build)
          echo ${builder} "$@" | /usr/bin/tee ${dir}/built
          if [ ${isStored} ]; then echo "$5" >>${dir}/tags; fi ;;
        save) /bin/grep -qx "$4" ${dir}/tags && /bin/cp ${dir}/image.tar "$3" ;;
        push) /bin/grep -qx "$2" ${dir}/tags && /bin/cp ${dir}/image.tar "\${3#docker-archive:}" ;;
        rmi) /bin/sed -i "\\|$2|d" ${dir}/tags ;;
      esac`;
      writeFileSync(join(dir, builder), script, { mode: 0o755 });
    }
    const exec = (program, args, env = process.env) =>
      spawnSync(program, args, { cwd: root, env, encoding: "utf8" });
    const run = (name, ...args) =>
      exec(
        process.execPath,
        ["scripts/package.mjs", `${registry.authority}/${name}`, ...args],
        { PATH: dir, DOCKER_CONFIG: dir, FUNCTION_WASM_COMMIT: "c0ffee1" },
      );
    const built = () => readFileSync(join(dir, "built"), "utf8");

    it.each(["docker", "podman", "buildah"])(
      "pushes a valid package with %s, and prints its Helm command",
      (builder) => {
        install(builder);

        const { status, stderr, stdout } = run("function-wasm:v0.1.0");

        expect(status, stderr).toBe(0);
        expect(built()).toContain(`${builder} build --platform linux/amd64 `);
        expect(built()).toContain(" --build-arg=FUNCTION_WASM_COMMIT=c0ffee1 ");
        const [, args, ref] =
          /^helm install (.* package=(\S+:v0.1.0@sha256:\w+))\n$/u.exec(stdout);
        expect(exec("helm", ["template", ...args.split(" ")]).stdout).toContain(
          `package: "${ref}"`,
        );
        exec("skopeo", [
          "copy",
          "--src-tls-verify=false",
          `--src-authfile=${dir}/config.json`,
          `docker://${ref.replace(":v0.1.0", "")}`,
          `dir:${dir}/pulled`,
        ]);
        const { layers } = JSON.parse(
          readFileSync(`${dir}/pulled/manifest.json`, "utf8"),
        );
        expect(layers.at(-1).annotations).toEqual({
          "io.crossplane.xpkg": "base",
        });
      },
    );

    it("skips Docker without a daemon, and passes the options to the next builder", () => {
      install("docker", "info");
      install("podman");

      run("arm:v1", "--platform", "linux/arm64", "--build-arg", "NODE_IMAGE=a");

      expect(built()).toMatch(
        /^podman build --platform linux\/arm64 .*NODE_IMAGE=a/u,
      );
    });

    it("builds with Docker's legacy builder, which has no --load", () => {
      install("docker", "buildx");

      expect(run("legacy:v1")).toMatchObject({ status: 0 });
    });

    it("exports a tag that no earlier run used, and removes it", () => {
      install("docker");
      const tagOfRun = () => {
        run("unique:v1");
        return /--tag (\S+)/u.exec(built())[1];
      };

      expect(tagOfRun()).not.toBe(tagOfRun());
      expect(readFileSync(join(dir, "tags"), "utf8")).toBe("");
    });

    it("refuses a default Podman machine before the build", () => {
      install("podman", "none", 1950);

      const { status, stderr } = run("a:v1");

      expect(status).toBe(1);
      expect(stderr).toMatch(/1\.9 GiB.*at least 4 GiB.*podman machine set/u);
      expect(existsSync(join(dir, "built"))).toBe(false);
    });

    it("names each missing tool", () => {
      install("docker", "info");

      const { status, stderr } = run("a:v1");

      expect(status).toBe(1);
      expect(stderr).toMatch(
        /docker is broken\n.*podman is not installed\n.*buildah is not installed/u,
      );
    });

    it.each([
      { args: ["untagged"], want: "expected registry/repository:tag" },
      { args: ["a:v1", "--platform=arm"], want: "--platform: expected" },
      { args: ["a:v1", "--builder=kaniko"], want: "--builder: expected" },
      { args: ["a:v1"], want: "requires authentication" },
    ])("fails before the build: $want", ({ args, want }) => {
      install("docker");
      writeFileSync(join(dir, "config.json"), "{}");

      const { status, stderr } = run(...args);

      expect([status, stderr]).toEqual([2, expect.stringContaining(want)]);
      expect(existsSync(join(dir, "built"))).toBe(false);
    });

    it("prints no Helm command if the build fails", () => {
      install("docker", "build");

      expect(run("a:v1")).toMatchObject({
        status: 2,
        stdout: "",
        stderr: expect.stringContaining("image build failed"),
      });
    });
  },
);
