/**
 * A Go platform with the shapes of real ones moves by the manual: `Serve` in a shared library, a provider's types in the
 * module cache, a setting in a struct tag, a binary with subcommands, and a random field.
 */
import { appendFileSync, cpSync, readFileSync } from "node:fs";
import { join } from "node:path";

import { describe, expect, it, onTestFinished } from "vitest";

import { root } from "../../support/committed-files.js";
import {
  haveDockerRegistry,
  startDockerRegistry,
} from "../../support/harness/registry/docker-registry.js";
import { freePort } from "../../support/harness/free-port.js";
import { local, requireFromModuleCache } from "../../support/go-project.js";
import { missingTool } from "../../support/tools.js";
import { project } from "../../support/harness/workspace.js";
import { startNativeFunction } from "../../support/native-function.js";
import { composition, xr } from "../../support/buckets.js";
import { CLI } from "../../support/harness/command.js";
import { SHARED_CACHE } from "../../support/shared-cache.js";

const GUESTS = join(root, "test/guests");

const FUNCTION_MAIN = `package main

import (
	"log"

	"example.com/function-greeter/storage"
	"example.com/function-wasm-test/common"
)

func main() { log.Fatal(common.Serve(nil, storage.New)) }
`;
import { migrationCommands } from "../../support/migration-guide.js";

async function platform() {
  const { dir, run, write } = project({});
  const fn = join(dir, "platform");
  cpSync(join(GUESTS, "go-platform"), dir, { recursive: true });
  for (const file of ["go.mod", "go.sum"])
    cpSync(join(GUESTS, "go-function", file), join(fn, file));
  appendFileSync(
    join(fn, "go.mod"),
    local("example.com/function-wasm-test/common", "../common"),
  );
  await requireFromModuleCache(
    "example.com/function-wasm-test/provider",
    join(dir, "provider"),
    fn,
  );
  return { dir, run, write };
}

/** Starts the unedited binary as its container would, and returns the address for `module compare`. */
async function startContainer(binary) {
  const port = await freePort();
  const args = ["function", "--insecure", `--address=127.0.0.1:${port}`];
  const env = { WORKSPACE: "payments" };
  return await startNativeFunction([binary, ...args], env, port);
}

function uneditedComposition() {
  const { spec, ...rest } = composition({});
  const step = {
    step: "hello",
    functionRef: { name: "function-storage" },
    input: { apiVersion: "example.org/v1", kind: "Input", region: "eu-west-1" },
  };
  const ready = { step: "ready", functionRef: { name: "function-auto-ready" } };
  return { ...rest, spec: { ...spec, pipeline: [step, ready] } };
}

/** Runs steps 2 and 3 of the guide, and its check of an edited Composition. */
async function followMigration({ dir, run, write }, module) {
  const registry = await startDockerRegistry();
  onTestFinished(() => registry.stop());
  const { compare, push } = migrationCommands({
    "function-wasm module": `XDG_CACHE_HOME=${SHARED_CACHE.XDG_CACHE_HOME} DOCKER_CONFIG=${dir} ${CLI} module`,
    "go run .": "./container function",
    "out/function-hello.wasm": module,
    "function-hello": "function-storage",
    "registry.example.org": registry.authority,
  });
  write({
    "xrs.yaml": xr("a/public", {}),
    "observed.yaml": { apiVersion: "v1", kind: "List", items: [] },
    "old.yaml": uneditedComposition(),
  });

  const report = await run(compare);
  expect(report).toContain("2 of 2 the same");
  expect(report).toMatch(/discard the module's warm-up .* random bytes/u);
  expect(report).not.toContain("--save-request");
  await run(push);

  const both = "--composition old.yaml --new-composition";
  expect(await run(compare.replace("--composition", both))).toContain(
    "2 of 2 the same",
  );
}

describe.skipIf(missingTool("go") || !haveDockerRegistry())(
  "a Go platform",
  () => {
    it("converts by the build's recipe, equals its container with the same environment, and switches by the manual", async () => {
      const { dir, run, write } = await platform();
      await run("go -C platform build -o ../container .");
      const build = `${CLI} module build platform`;

      expect(await run(build, 1)).toMatch(
        /import chain: \S+ -> \S+\/controller\n.*1\. Write cmd\/function\/main\.go/su,
      );

      const resource = xr("a/private", { private: true });
      write({
        "platform/cmd/function/main.go": FUNCTION_MAIN,
        "platform/cmd/function/warmup.json": {
          observed: { composite: { resource } },
        },
      });
      const module = "platform/cmd/function/out/function.wasm";

      expect(await run(`${build}/cmd/function`)).toMatch(
        /^note: \S+serve\.go:\d+ reads WORKSPACE.*\nmodule build: built /mu,
      );
      const marker = "marker-terraform";
      expect(readFileSync(join(dir, "container")).includes(marker)).toBe(true);
      expect(readFileSync(join(dir, module)).includes(marker)).toBe(false);

      write({
        "composition.yaml": uneditedComposition(),
        "xrs/public.yaml": xr("a/public", {}),
        "xrs/private.yaml": resource,
      });
      const server = await startContainer(join(dir, "container"));
      const compare = `XDG_CACHE_HOME=${SHARED_CACHE.XDG_CACHE_HOME} ${CLI} module compare ${server} ${module} --composition composition.yaml --function function-storage`;
      const env = "--env WORKSPACE=payments";

      expect(await run(`${compare} --xrs xrs/public.yaml`, 1)).toMatch(
        /spec\.workspace: payments → \(none\)/u,
      );
      expect(await run(`${compare} --xrs xrs/public.yaml ${env}`)).toContain(
        "the same",
      );
      expect(await run(`${compare} --xrs xrs ${env}`, 2)).toMatch(
        /a\/private +inconclusive.*\n.*spec\.token: unstable/u,
      );
      expect(await run(`${compare} --xrs xrs ${env} ${env}`, 2)).toMatch(
        /--env.*WORKSPACE/u,
      );

      await followMigration({ dir, run, write }, module);
    }, 900_000);
  },
);
