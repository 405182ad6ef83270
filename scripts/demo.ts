// Runs the server with the files of examples/demo, and calls it as Crossplane would. It exits with 0
// only if every scene gives its expected result. `npm run demo` sets up the clone first.
import { mkdtemp, rm } from "node:fs/promises";
import { constants, tmpdir } from "node:os";
import path from "node:path";

import { errorText } from "../src/common/errors.js";
import { startScriptedRegistry } from "../test/support/harness/registry/scripted-registry.js";
import { buildModules, pushModules, REGISTRY } from "./lib/demo/modules.js";
import { SCENES, type Stage } from "./lib/demo/scenes.js";
import { startServer } from "./lib/demo/server.js";
import { createShell, printOutput } from "./lib/demo/shell.js";

const root = path.dirname(import.meta.dirname);
const bin = path.join(root, "build/bin");
const directory = path.join(root, "examples/demo");

const INTRODUCTION = `
function-wasm is a gRPC server that Crossplane calls. With module.from, each composite resource (XR)
names the WebAssembly module that runs for it. Three layers authorize that module:

  - The module manifest, from the module's author, lists the capabilities that it requires.
  - The composition policy, from the Composition's author, permits its repository and its response.
  - The operator policy, from the person who runs the server, grants capabilities.

Both policies are written in Cedar.`;

const scratch = await mkdtemp(path.join(tmpdir(), "function-wasm-demo-"));
const shell = createShell(path.join(bin, "function-wasm"), directory);
const registry = await startScriptedRegistry();
try {
  process.exitCode = await Promise.race([runDemo(), interruption()]);
} catch (thrown) {
  console.error(`\ndemo: ${errorText(thrown)}`);
  process.exitCode = 1;
} finally {
  await shell.close();
  await registry.stop();
  await rm(scratch, { recursive: true, force: true });
}

/** @returns the exit code */
async function runDemo(): Promise<number> {
  console.log(INTRODUCTION);
  const stage = await setUp();
  const failed: number[] = [];
  for (const [index, { sentence, play }] of SCENES.entries()) {
    console.log(`\n${index + 1}. ${sentence}`);
    if (await play(stage)) continue;
    printOutput("This is not the expected result.");
    failed.push(index + 1);
  }
  if (failed.length === 0) {
    printNextSteps();
    return 0;
  }
  console.log("\nThe server's log:");
  printOutput(stage.server.log.join("\n"));
  throw new Error(`unexpected result in scene ${failed.join(", ")}`);
}

async function setUp(): Promise<Stage> {
  // Only the printed flags configure the commands, and no Docker config or proxy applies.
  const { PATH, HOME, TMPDIR, XDG_CACHE_HOME } = process.env;
  const env = { PATH, HOME, TMPDIR, XDG_CACHE_HOME, DOCKER_CONFIG: scratch };

  console.log(
    `\nBuild the modules, and push them to the tests' in-process registry, a stand-in for ${REGISTRY}.`,
  );
  console.log(`$ cd ${path.relative(root, directory)}`);
  await buildModules(shell, directory);
  registry.allowPush();
  await pushModules(shell, directory, registry.authority, env);

  console.log(
    "\nStart the server with an empty cache, and with the stand-in as its registry mirror.",
  );
  const server = await startServer(shell, {
    ...env,
    CACHE_DIR: path.join(scratch, "cache"),
    REGISTRY_MIRROR: `${REGISTRY}=${registry.authority}`,
    REGISTRY_MIRROR_ONLY: "true",
  });
  printOutput(
    `It listens on ${server.address}. Below, \`render --target\` makes Crossplane's gRPC call for one XR.`,
  );
  return { shell, env, server, stopRegistry: () => registry.stop() };
}

function printNextSteps(): void {
  const isOnPath = process.env["PATH"]?.split(path.delimiter).includes(bin);
  console.log(`
Every scene gave its expected result. Edit these files, and run the demo again. If that changes a
result, the demo also prints the server's log, and exits with 1.

  examples/demo/composition.yaml     the step, with module.from and the composition policy
  examples/demo/xrs.yaml             the five XRs that the scenes call; an added XR is not called
  examples/demo/policy.cedar         the operator policy
  examples/demo/modules/egress.yaml  the module manifest of scene 3
  examples/typescript/src            the module of scene 1
${isOnPath ? "" : `\nAdd the CLI to your PATH: export PATH="${bin}:$PATH"\n`}
To write a module, follow docs/tutorial.md.
To convert an existing function, follow docs/migration.md.
To run the server in a cluster, follow docs/install.md.`);
}

/** Resolves to the exit code once the user stops the demo, or closes its output. */
function interruption(): Promise<number> {
  return new Promise((resolve) => {
    for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"] as const)
      process.on(signal, () => resolve(128 + constants.signals[signal]));
    process.stdout.on("error", () => resolve(128 + constants.signals.SIGPIPE));
  });
}
