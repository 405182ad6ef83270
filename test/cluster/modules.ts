/** Builds and publishes the modules under test. */
import { existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { basename, join } from "node:path";

import { parse } from "yaml";

import { textOf } from "../support/committed-files.js";
import { cannedModule, desiring } from "../support/canned-module.js";
import {
  linkDependencies,
  upgradeSource,
} from "../support/database-example.js";
import { goGuest } from "../support/go-guests.js";
import { linkInstalled } from "../support/typescript-example.js";
import { run } from "./command.js";
import { runOptions } from "./options.js";
import { reportingModule } from "./render-module.js";
import { replayModule } from "./replay-module.js";
import { inWorkspace } from "./workspace.js";

const small = desiring({ size: "small" });
const plainModule = () => cannedModule(desiring({ plain: "true" }));

/** Each function builds a module in the workspace folder `name`, and pushes it. */
const PUBLISHERS = {
  async greeter(name: string) {
    runModuleCommand("init", inWorkspace(name), "--lang", "typescript");
    await linkInstalled(inWorkspace(name));
    publishProject(name, "greeter", {
      // Apply the source edit that the tutorial describes.
      "src/function.ts": textOf("examples/typescript/src/function.ts").replace(
        "${greeting}, ${name}",
        "${greeting}, dear ${name}",
      ),
    });
  },
  async ordered(name: string) {
    const dir = inWorkspace(name, "greeter");
    runModuleCommand("init", dir, "--lang", "typescript");
    await linkInstalled(dir);
    const source = textOf("examples/cookbook/ordering/src/function.ts");
    writeFileSync(join(dir, "src/function.ts"), source);
    run(join(dir, "build"), []);
    push(name, "greeter/out/greeter.wasm", "ordered:cluster-test");
  },
  "database-v1": (name: string) => publishDatabase(name),
  "database-v2": (name: string) => publishDatabase(name, upgradeSource),
  "go-greeter"(name: string) {
    const dir = inWorkspace(name, "greeter");
    runModuleCommand("init", dir, "--lang", "go");
    run(join(dir, "build"), []);
    push(name, "greeter/out/greeter.wasm", "go-greeter:cluster-test");
  },
  async scripted(name: string) {
    runModuleCommand("init", inWorkspace(name), "--lang", "typescript");
    await linkInstalled(inWorkspace(name));
    publishProject(name, "hooks/scripted", {
      "src/function.ts": textOf("test/guests/typescript/scripted/function.ts"),
      "wasmfn.yaml": `abi: 2\nname: ${name}\n`,
    });
  },
  "sizes-v1": assembled("sizes", () => cannedModule(small)),
  "sizes-v2": assembled("sizes", () =>
    cannedModule(small, {
      when: "postgres",
      then: desiring({ size: "large" }),
    }),
  ),
  "rules-v1": assembled("rules", () =>
    goGuest("go-buckets", "-X main.version=1"),
  ),
  "rules-v2": assembled("rules", () =>
    goGuest("go-buckets", "-X main.version=2"),
  ),
  // Its own content keeps its recorded requests out of the comparison of the modules above.
  plain: assembled("plain", plainModule),
  async "with-credential"(name: string) {
    mkdirSync(inWorkspace(name));
    writeFileSync(
      inWorkspace(name, "wasmfn.yaml"),
      "abi: 1\nrequires: { credentials: [api] }\n",
    );
    pushBytes(name, name, await plainModule());
  },
  reporter: assembled("reporter", () => reportingModule(true)),
  "operation-reporter": assembled("reporter", () => reportingModule(false)),
  "replay-before": assembled("replay", () => replayModule("before")),
  "replay-hook": assembled("hooks/replay", () => replayModule("hook")),
  "replay-after": assembled("replay", () => replayModule("after")),
};

type ModuleName = keyof typeof PUBLISHERS;

/** Publishes the modules that a test file needs, unless an earlier file has done so. TypeScript builds are slow. */
export async function publishModules(...names: ModuleName[]): Promise<void> {
  for (const name of names)
    if (!existsSync(inWorkspace(name, "step.yaml")))
      await PUBLISHERS[name](name);
}

/** The pipeline step that `module step` printed for a module. */
export function stepOf(name: string) {
  return parse(readFileSync(inWorkspace(name, "step.yaml"), "utf8"))[0];
}

/** Publishes a module that a test has assembled, and returns its pinned reference. */
export function publishCanned(repository: string, wasm: Uint8Array): string {
  const name = basename(repository);
  pushBytes(name, repository, wasm);
  return stepOf(name).input.module.oci.ref;
}

function assembled(repository: string, assemble: () => Promise<Uint8Array>) {
  return async (name: string) => pushBytes(name, repository, await assemble());
}

function pushBytes(name: string, repository: string, wasm: Uint8Array): void {
  const file = `${basename(repository)}.wasm`;
  mkdirSync(inWorkspace(name), { recursive: true });
  writeFileSync(inWorkspace(name, file), wasm);
  push(name, file, `${repository}:${name}`);
}

function publishProject(
  name: string,
  repository: string,
  files: Record<string, string>,
): void {
  for (const [file, text] of Object.entries(files))
    writeFileSync(inWorkspace(name, file), text);
  run(inWorkspace(name, "build"), []);
  push(name, `out/${name}.wasm`, `${repository}:cluster-test`);
}

async function publishDatabase(
  name: string,
  edit?: (project: string) => void,
): Promise<void> {
  const project = inWorkspace(name, "database");
  runModuleCommand("init", project, "--example", "database");
  edit?.(project);
  await linkDependencies(project);
  run(join(project, "build"), []);
  push(name, "database/out/database.wasm", `database:${name}`);
}

function push(name: string, file: string, repositoryAndTag: string): void {
  const { registry, insecureHost } = runOptions();
  const insecure = insecureHost ? ["--insecure-registry", insecureHost] : [];
  const ref = `${registry}/${repositoryAndTag}`;
  runModuleCommand(
    "push",
    inWorkspace(name, file),
    ref,
    "--overwrite",
    ...insecure,
  );
  const step = runModuleCommand("step", ref, ...insecure);
  writeFileSync(inWorkspace(name, "step.yaml"), step);
}

function runModuleCommand(...args: string[]): string {
  return run(process.execPath, ["dist/main.js", "module", ...args], {
    env: { ...process.env, XDG_CACHE_HOME: inWorkspace("cache") },
  });
}
