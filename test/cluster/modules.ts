/** Builds and publishes the modules under test, both from the TypeScript template. */
import { readFileSync, writeFileSync } from "node:fs";

import { parse } from "yaml";

import { textOf } from "../repo/committed-files.js";
import { linkInstalled } from "../support/typescript-example.js";
import { run } from "./command.js";
import type { Options } from "./options.js";
import { inWorkspace } from "./workspace.js";

export async function publishModules(options: Options): Promise<void> {
  await publish(options, "greeter", "greeter", {
    // With the tutorial's edit.
    "src/function.ts": textOf("examples/typescript/src/function.ts").replace(
      "${greeting}, ${name}",
      "${greeting}, dear ${name}",
    ),
  });
  await publish(options, "scripted", "hooks/scripted", {
    "src/function.ts": textOf("test/cluster/scripted-function.ts").replaceAll(
      "../../examples/typescript/",
      "../",
    ),
    "wasmfn.yaml": "abi: 2\n",
  });
}

/** The pipeline step that `module step` printed for a module. */
export function stepOf(name: "greeter" | "scripted") {
  return parse(readFileSync(inWorkspace(name, "step.yaml"), "utf8"))[0];
}

async function publish(
  { registry, insecureHost }: Options,
  name: string,
  repository: string,
  files: Record<string, string>,
): Promise<void> {
  const insecure = insecureHost ? ["--insecure-registry", insecureHost] : [];
  const module = (...args: string[]) =>
    run(process.execPath, ["dist/main.js", "module", ...args], {
      env: { ...process.env, XDG_CACHE_HOME: inWorkspace("cache") },
    });
  const ref = `${registry}/${repository}:cluster-test`;

  module("init", inWorkspace(name), "--lang", "typescript");
  await linkInstalled(inWorkspace(name));
  for (const [file, text] of Object.entries(files))
    writeFileSync(inWorkspace(name, file), text);
  run(inWorkspace(name, "build"), []);
  const wasm = inWorkspace(name, `out/${name}.wasm`);
  module("push", wasm, ref, "--overwrite", ...insecure);
  const step = module("step", ref, ...insecure);
  writeFileSync(inWorkspace(name, "step.yaml"), step);
}
