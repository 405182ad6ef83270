import { execFile } from "node:child_process";
import { readdir, readFile, stat } from "node:fs/promises";
import path from "node:path";
import { promisify } from "node:util";

import { afterAll, beforeAll, describe, expect, it } from "vitest";

import {
  type Container,
  serveEchoModule,
  unpackImage,
} from "../../../scripts/lib/container.js";
import { checkXpkg } from "../../../scripts/lib/xpkg/check.mjs";
import type { Image } from "../../../scripts/lib/xpkg/image.mjs";
import { readImageArchive } from "../../../scripts/lib/xpkg/image-archive.mjs";
import { shell } from "../../support/harness/command.js";
import { missingTool } from "../../support/tools.js";
import { connect } from "../../support/harness/steps.js";
import { tempDir } from "../../support/harness/workspace.js";
import { root } from "../../support/committed-files.js";

/** A UID that is in neither the host's nor the image's passwd file. */
const UID = 31_337;

/** Builds the image and the package, and runs them without Docker or Kubernetes. */
describe.skipIf(process.platform !== "linux" || missingTool("unshare"))(
  "tooling/package/run",
  () => {
    let dir: string;
    let image: Image;
    let tree: string;
    const containers: Container[] = [];

    beforeAll(async () => {
      dir = tempDir();
      const archive = path.join(dir, "image.tar");
      const xpkg = path.join(dir, "f.xpkg");
      await script("build-image", "--output", archive);
      await script("build-xpkg", "--image", archive, "--output", xpkg);
      expect(checkXpkg(xpkg)).toEqual([]);
      image = readImageArchive(await readFile(xpkg));
      tree = path.join(dir, "tree");
      await unpackImage(image, tree);
    }, 300_000);

    afterAll(async () => {
      for (const container of containers) await container.end("SIGKILL");
    });

    it("contains only runtime files, without development packages", async () => {
      const packages = await readdir(path.join(tree, "app/node_modules"));

      expect((await readdir(path.join(tree, "app"))).sort()).toEqual([
        "LICENSE",
        "THIRD-PARTY-LICENSES",
        "build",
        "dist",
        "docs",
        "node_modules",
        "package",
        "package.json",
        "proto",
        "wit",
      ]);
      expect(packages).toEqual(expect.arrayContaining(["pino", "yaml"]));
      for (const name of ["typescript", "vitest", "esbuild", ".bin"])
        expect(packages).not.toContain(name);
    });

    it("includes the licence texts of npm packages and Rust crates", async () => {
      const text = await readFile(
        path.join(tree, "app/THIRD-PARTY-LICENSES"),
        "utf8",
      );

      expect(text).toMatch(/^pino [\d.]+: MIT\n\nThe MIT License/mu);
      expect(text).toMatch(/^wasmtime [\d.]+ \(Rust\): .*\n\nApache License/mu);
    });

    it("makes every file world-readable, and writable only by root", async () => {
      const names = await readdir(tree, { recursive: true });

      const wrong: string[] = [];
      for (const name of names) {
        const { mode, uid } = await stat(path.join(tree, name));
        const isTmp = name === "tmp";
        if (uid !== 0 || (mode & 0o444) !== 0o444) wrong.push(name);
        if ((mode & 0o022) !== 0 && !isTmp) wrong.push(name);
      }
      expect(names.length).toBeGreaterThan(1000);
      expect(wrong).toEqual([]);
    });

    it("passes the release's check-image script", async () => {
      const file = path.join(dir, "image.tar");

      expect(
        await shell(`npx tsx scripts/check-image.ts --image ${file}`, root),
      ).toEqual({ code: 0, output: `${file}: runs a module\n` });
    });

    it("serves as an arbitrary UID without HOME on a read-only root, and exits with 0 on SIGTERM", async () => {
      const cache = path.join(dir, "cache");
      const container = await serveEchoModule(dir, { tree, image, uid: UID });
      containers.push(container);
      const { address } = await container.logged("listening");
      const caller = connect(String(address));

      const result = await caller.call({
        module: { type: "Path", path: "echo.wasm" },
      });
      const facts = await processInfo(container.pid);
      caller.close();
      const end = await container.end("SIGTERM");

      expect(result.messages).toEqual([]);
      expect(result.response.meta?.tag).toBe("c0ffee");
      expect(facts).toEqual({
        uids: `${UID} ${UID} ${UID} ${UID}`,
        groups: "",
        capabilities: "0000000000000000",
        noNewPrivileges: "1",
        workingDir: "/app",
        home: undefined,
        rootOptions: expect.arrayContaining(["ro"]) as unknown,
      });
      expect(end).toEqual({ code: 0, signal: null });
      expect(container.stderr()).toContain('"msg":"stopped"');
      // The cache has compiled code that the container's user owns.
      const compiled = await readdir(cache, { recursive: true });
      expect(compiled.length).toBeGreaterThan(1);
      expect((await stat(path.join(cache, compiled[0] ?? ""))).uid).toBe(UID);
    });
  },
);

/** Reads a process's identity and mounts from /proc. */
async function processInfo(pid: number) {
  const proc = `/proc/${pid}`;
  const status = new Map(
    (await readFile(`${proc}/status`, "utf8")).split("\n").map((line) => {
      const [name = "", value = ""] = line.split(":");
      return [name, value.trim().replaceAll(/\s+/g, " ")];
    }),
  );
  const environment = await readFile(`${proc}/environ`, "utf8");
  const mounts = await readFile(`${proc}/mounts`, "utf8");
  const { stdout } = await promisify(execFile)("readlink", [`${proc}/cwd`]);
  const [, , , options = ""] =
    mounts
      .split("\n")
      .find((line) => line.split(" ")[1] === "/")
      ?.split(" ") ?? [];
  return {
    uids: status.get("Uid"),
    groups: status.get("Groups"),
    capabilities: status.get("CapEff"),
    noNewPrivileges: status.get("NoNewPrivs"),
    workingDir: stdout.trim().replace(/^.*\/tree/, ""),
    home: environment.split("\0").find((each) => each.startsWith("HOME=")),
    rootOptions: options.split(","),
  };
}

async function script(name: string, ...args: string[]): Promise<void> {
  const file = path.join(root, `scripts/${name}.mjs`);
  await promisify(execFile)(process.execPath, [file, ...args]);
}
