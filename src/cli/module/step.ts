import { type Command, InvalidArgumentError } from "commander";

import { isSecret, parseFieldPath } from "../../admission/index.js";
import { ConfigError } from "../../config/config.js";
import { outputOption } from "../common/options.js";
import { jsonLine } from "../common/json-line.js";
import { schemeOptions } from "../../runtime/settings.js";
import { parseGoDuration } from "../../util/formats/duration.js";
import type { ModuleHost } from "../common/host.js";
import { requireRuntime } from "./shared/manifest-file.js";
import { openPublisher } from "../common/open-publisher.js";
import type { Print } from "../common/exit-code.js";
import { readArtifact } from "./shared/read-artifact.js";
import { readFullReference } from "../common/references.js";
import { warningText } from "../common/diagnostics.js";
import { restoreWarning } from "../common/restore-warning.js";
import {
  credentialObject,
  type ModuleStep,
  stepFor,
  stepObject,
  type StepOptions,
} from "./step/module-step.js";
import { functionNameOption } from "./shared/function-name.js";
import { privateModuleNote, pullSecretOption } from "./shared/pull-secret.js";
import { addAction, type CommandContext } from "./shared/action.js";
import { stepText } from "./step/step-text.js";

/** Adds `module step`, which prints a Composition pipeline step for a published module. */
export function addStepCommand(group: Command, host: ModuleHost): void {
  const command = group
    .command("step")
    .summary("generate a Composition pipeline step for a module")
    .description(
      "Print a Composition pipeline step for a published module, pinned by digest, with its credentials, config and Cedar rules. Does not pull the module.",
    )
    .argument(
      "<reference>",
      "OCI reference: registry/repository with a tag or digest",
    )
    .addOption(functionNameOption("name of the Function object in the cluster"))
    .addOption(
      pullSecretOption(
        "Secret with which the runtime pulls the module from a private repository",
      ),
    )
    .option(
      "--from <field>",
      "print a tenant hook: a step with the restricted profile whose module the XR chooses in this field, such as spec.hook",
      readFrom,
    )
    .option(
      "--response-cache <duration>",
      "cache responses to repeated requests for up to this duration, such as 1h",
      readMaxAge,
    )
    .addOption(
      outputOption(
        "output format; text prints pipeline YAML, json prints one object",
      ),
    )
    .addHelpText("after", HELP);
  addAction(command, "module step", host, step);
}

const HELP = `
Registry credentials come from the Docker config (DOCKER_CONFIG).
Without --pull-secret or --from, a note reports a module that cannot be pulled anonymously.

Examples:
  function-wasm module step ghcr.io/acme/greeter:v1
  function-wasm module step ghcr.io/acme/greeter:v1 --response-cache 1h
  function-wasm module step ghcr.io/acme/hooks/settings:v1 --from spec.hook

Exit codes:
  0  success
  1  the module or its manifest was refused
  2  any other error`;

interface Options extends StepOptions {
  readonly output: "text" | "json";
}

function readFrom(text: string): string {
  const path = parseFieldPath(text);
  if (path.kind === "error") throw new InvalidArgumentError(path.message);
  return text;
}

function readMaxAge(text: string): string {
  const duration = parseGoDuration(text);
  if (duration.kind === "error" || duration.nanos <= 0n)
    throw new InvalidArgumentError(
      "expected a positive Go duration, such as 1h",
    );
  return text;
}

async function step(
  { config, host, print }: CommandContext,
  refText: string,
  options: Options,
): Promise<void> {
  const { from, output, pullSecret } = options;
  if (from !== undefined && pullSecret !== undefined)
    throw new ConfigError(
      "flag-invalid",
      "--pull-secret cannot be used with --from, because the XR that chooses a module also chooses its pull credential",
    );
  const ref = readFullReference(refText, schemeOptions(config));
  const publisher = openPublisher(config, host, print);
  try {
    const found = await readArtifact(ref, publisher, config.maxModuleBytes);
    if (found.manifest !== null)
      requireRuntime(found.manifest, `OCI ${ref.text}`);
    const required = found.manifest?.declares.resources ?? [];
    if (from !== undefined && required.some(({ kind }) => isSecret(kind)))
      throw new ConfigError(
        "flag-invalid",
        "--from prints a step with the restricted profile, which refuses a required Secret, and the module's manifest lists one in requires.resources: let the module read a step credential instead",
      );
    const moduleStep = stepFor(ref, found, options);
    process.stdout.write(
      output === "json"
        ? jsonLine({ ...jsonOf(moduleStep), configSchema: found.configSchema })
        : stepText(moduleStep),
    );
    if (from !== undefined) warnAboutRestore(from, print);
    else if (pullSecret === undefined) {
      const note = await privateModuleNote(
        publisher,
        ref,
        found.artifact.digest,
        "repeat the command",
      );
      if (note !== null) print(note);
    }
  } finally {
    await publisher.close();
  }
}

/** A step that is printed for `--from` always has `module.allowEmpty`. */
function warnAboutRestore(from: string, print: Print): void {
  const path = parseFieldPath(from);
  const message = path.kind === "ok" ? restoreWarning(path.value) : null;
  if (message !== null) print(warningText(message));
}

function jsonOf(moduleStep: ModuleStep) {
  const { configProblem, operatorPolicy, pullCredential, ref } = moduleStep;
  return {
    ref,
    step: stepObject(moduleStep),
    pullCredential: credentialObject(pullCredential),
    operatorPolicy,
    configProblem,
  };
}
