import { once } from "node:events";
import { appendFile, cp, readFile, writeFile } from "node:fs/promises";
import { type AddressInfo, createServer } from "node:net";
import { join } from "node:path";

import { beforeAll, describe, expect, it, onTestFinished } from "vitest";

import { root } from "../../support/committed-files.js";
import { missingPythonTools } from "../../support/python-project.js";
import { CLI, shell } from "../../support/harness/command.js";
import { SHARED_CACHE } from "../../support/shared-cache.js";
import { tempDir } from "../../support/harness/workspace.js";

const TIMEOUT_MS = 900_000;
const MODULE = "out/compose-app.wasm";
const NATIVE = "--native '.venv-module/bin/python -m function.main'";

/** The tests run in order, and each builds on the project that the previous one left. */
describe.skipIf(missingPythonTools())(
  "sdk/python/crossplane-project",
  { timeout: TIMEOUT_MS },
  () => {
    let project: string;
    let folder: string;

    beforeAll(async () => {
      project = tempDir();
      folder = join(project, "functions/compose-app");
      await cp(join(root, "test/guests/python-project"), project, {
        recursive: true,
      });
      await succeed(`${CLI} module init . && ./build`);
    }, TIMEOUT_MS);

    async function succeed(
      command: string,
      env?: NodeJS.ProcessEnv,
    ): Promise<string> {
      const { code, output } = await shell(command, folder, env);
      expect(code, output).toBe(0);
      return output;
    }

    async function resourcesOf(target: string): Promise<unknown> {
      await succeed(
        `${CLI} module run ${target} --xr ../../xr.yaml --output json >../../result.json`,
        SHARED_CACHE,
      );
      const result = await readFile(join(project, "result.json"), "utf8");
      return JSON.parse(result).resources;
    }

    it("composes the same resources from generated models as the native server", async () => {
      const resources = await resourcesOf(MODULE);

      expect(resources).toEqual(await resourcesOf(NATIVE));
      expect(resources).toMatchObject({
        bucket: {
          apiVersion: "storage.example.org/v1",
          // The shard is the first value after `random.seed(42)`.
          metadata: { labels: { created: "5-JAN", shard: "670487" } },
          spec: { forProvider: { region: "eu", retentionDays: 30 } },
        },
      });
    });

    it("uses regenerated models in the next build, and reuses the interpreter", async () => {
      const model = join(
        project,
        "schemas/python/models/org/example/storage/bucket/v1.py",
      );
      const text = await readFile(model, "utf8");
      await writeFile(model, text.replaceAll(".org/v1", ".org/v2"));

      const output = await succeed("./build");

      expect(output).not.toContain("building the Python interpreter");
      expect(await resourcesOf(MODULE)).toMatchObject({
        bucket: { apiVersion: "storage.example.org/v2" },
      });
    });

    it("fails the build instead of sending an HTTP request from top-level code", async () => {
      let connections = 0;
      const server = createServer((socket) => {
        connections += 1;
        socket.destroy();
      }).listen(0, "127.0.0.1");
      onTestFinished(() => void server.close());
      await once(server, "listening");
      const { port } = server.address() as AddressInfo;
      await appendFile(
        join(folder, "function/fn.py"),
        `import urllib.request\nurllib.request.urlopen("http://127.0.0.1:${port}/")\n`,
      );

      expect(await shell("./build", folder)).toEqual({
        code: 1,
        output: expect.stringContaining("top-level code sent an HTTP request"),
      });
      expect(connections).toBe(0);
    });
  },
);
