import type { Command } from "commander";

import { declare } from "./outline.js";
import type { ModuleHost } from "./common/host.js";
import { addBuildCommand } from "./module/build.js";
import { addCompareCommand } from "./module/compare.js";
import { addCompileCommand } from "./module/compile.js";
import { addExplainCommand } from "./module/explain.js";
import { addInitCommand } from "./module/init.js";
import { addInspectCommand } from "./module/inspect.js";
import { addPullCommand } from "./module/pull.js";
import { addPushCommand } from "./module/push.js";
import { addRecordedCommand } from "./module/recorded.js";
import { addRunCommand } from "./module/run.js";
import { addStepCommand } from "./module/step.js";

/**
 * Adds the `module` command group, for module authors. Each command sets `process.exitCode`: 0 for
 * success, 1 if the module or its manifest is refused, 2 for any other error.
 */
export function addModuleCommand(program: Command, host: ModuleHost): void {
  const group = declare(program, "module").addHelpText("after", HELP);
  addInitCommand(group);
  addBuildCommand(group, host);
  addPushCommand(group, host);
  addCompileCommand(group, host);
  addPullCommand(group, host);
  addInspectCommand(group, host);
  addRunCommand(group, host);
  addStepCommand(group, host);
  addRecordedCommand(group);
  addCompareCommand(group, host);
  addExplainCommand(group, host);
}

const HELP = `
Examples:
  function-wasm module init greeter --lang go --minimal
  function-wasm module build .
  function-wasm module run out/greeter.wasm --xr xr.yaml
  function-wasm module push out/greeter.wasm ghcr.io/acme/greeter:v1`;
