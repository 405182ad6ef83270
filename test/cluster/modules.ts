/** Builds and publishes the modules under test. */
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";

import { parse } from "yaml";

import { textOf } from "../repo/committed-files.js";
import { cannedModule, desiring } from "../support/canned-module.js";
import {
  linkInstalled,
  writeLegacyProject,
} from "../support/typescript-example.js";
import { run } from "./command.js";
import type { Options } from "./options.js";
import { inWorkspace } from "./workspace.js";

export async function publishModules(options: Options): Promise<void> {
  runModuleCommand("init", inWorkspace("greeter"), "--lang", "typescript");
  await linkInstalled(inWorkspace("greeter"));
  publish(options, "greeter", "greeter", {
    // With the tutorial's edit.
    "src/function.ts": textOf("examples/typescript/src/function.ts").replace(
      "${greeting}, ${name}",
      "${greeting}, dear ${name}",
    ),
  });
  await writeLegacyProject(inWorkspace("scripted"));
  publish(options, "scripted", "hooks/scripted", {
    "src/function.ts": textOf("test/cluster/scripted-function.ts").replaceAll(
      "../guests/typescript/legacy/",
      "../",
    ),
    "wasmfn.yaml": "abi: 2\n",
  });
  const small = desiring({ size: "small" });
  const versions = {
    "sizes-v1": await cannedModule(small),
    "sizes-v2": await cannedModule(small, {
      when: "postgres",
      then: desiring({ size: "large" }),
    }),
  };
  for (const [name, wasm] of Object.entries(versions)) {
    mkdirSync(inWorkspace(name));
    writeFileSync(inWorkspace(name, "sizes.wasm"), wasm);
    push(options, name, "sizes.wasm", `sizes:${name}`);
  }
}

/** The pipeline step that `module step` printed for a module. */
export function stepOf(name: "greeter" | "scripted" | "sizes-v1" | "sizes-v2") {
  return parse(readFileSync(inWorkspace(name, "step.yaml"), "utf8"))[0];
}

function publish(
  options: Options,
  name: string,
  repository: string,
  files: Record<string, string>,
): void {
  for (const [file, text] of Object.entries(files))
    writeFileSync(inWorkspace(name, file), text);
  run(inWorkspace(name, "build"), []);
  push(options, name, "out/greeter.wasm", `${repository}:cluster-test`);
}

function push(
  { registry, insecureHost }: Options,
  name: string,
  file: string,
  repositoryAndTag: string,
): void {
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
