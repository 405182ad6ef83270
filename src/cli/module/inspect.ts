import { type Command } from "commander";

import { outputOption } from "../common/options.js";
import { configSchemaOf, type JsonValue } from "../../admission/index.js";
import { ConfigError } from "../../config/config.js";
import { cpuTargets } from "../../engine/index.js";
import { LoaderError } from "../../loader/index.js";
import type { OciReference } from "../../common/ports.js";
import { failureText } from "../common/error-text.js";
import { refuseOptionWithNegation } from "../common/exclusive-options.js";
import type { ModuleHost } from "../common/host.js";
import { readAdapterMarker } from "./inspect/adapter-marker.js";
import {
  artifactReport,
  fileReport,
  precompiledCodeOf,
} from "./inspect/report.js";
import { checkModule, compileModule } from "./shared/local-module.js";
import type { ManifestOption } from "./shared/manifest-file.js";
import { openPublisher } from "../common/open-publisher.js";
import type { Print } from "../common/exit-code.js";
import { readArtifact } from "./shared/read-artifact.js";
import { addAction, type CommandContext } from "./shared/action.js";
import { isFile, readReferenceArgument } from "../common/references.js";
import { unboundedScope } from "../common/scope.js";
import { jsonLine, jsonLines } from "../common/json-line.js";

/** Adds `module inspect`, which describes a module without running it. */
export function addInspectCommand(group: Command, host: ModuleHost): void {
  const command = group
    .command("inspect")
    .summary("show a module's digest, ABI and requirements")
    .description(
      "Show a module's digest, ABI, adapter version and requirements. Validates the structure of a local file, or reads metadata from a registry without pulling the module.",
    )
    .argument(
      "<file-or-reference>",
      "module file (an existing path, or one that starts with ./, ../ or /), or registry/repository with a tag or digest",
    )
    .option(
      "--manifest <file>",
      "manifest of a module file (default: wasmfn.yaml next to the module, if present)",
    )
    .option("--no-manifest", "ignore the manifest of a module file")
    .option(
      "--schema",
      "print only the JSON Schema of the module's config, or {} if it has none",
    )
    .option(
      "--compile",
      "also compile a module file, to find errors that only the compiler detects",
    )
    .addOption(outputOption("output format; json prints one object"))
    .addHelpText("after", HELP);
  refuseOptionWithNegation(command, "manifest");
  addAction(command, "module inspect", host, inspect);
}

const HELP = `
Examples:
  function-wasm module inspect out/greeter.wasm
  function-wasm module inspect ghcr.io/acme/greeter:v1 --schema

Exit codes:
  0  success
  1  the module or its manifest was refused
  2  any other error`;

interface Options {
  readonly manifest?: ManifestOption;
  readonly schema?: true;
  readonly compile?: true;
  readonly output: "text" | "json";
}

async function inspect(
  context: CommandContext,
  subject: string,
  options: Options,
): Promise<void> {
  const { compile, manifest, output, schema } = options;
  const { config, print } = context;
  if (await isFile(subject)) {
    const local = compile
      ? await compileModule(subject, manifest, context)
      : await checkModule(subject, manifest, context);
    const layer = local.manifest?.layerBytes;
    process.stdout.write(
      schema
        ? schemaText(
            layer ? configSchemaOf("layer", layer) : null,
            output,
            print,
          )
        : fileReport(
            local,
            await readAdapterMarker(local.file.filePath),
            output,
          ),
    );
    return;
  }
  if (manifest !== undefined)
    throw new ConfigError(
      "flag-invalid",
      "--manifest applies only to a file: a published module has its own manifest",
    );
  if (compile)
    throw new ConfigError(
      "flag-invalid",
      "--compile applies only to a file: download the module with `module pull` first",
    );
  const ref = readReferenceArgument(subject, config);
  await inspectReference(ref, options, context);
}

/**
 * Formats the config schema as JSON, regardless of the output format. A module without a schema
 * accepts any config, so it gets the empty schema.
 */
function schemaText(
  schema: JsonValue | null,
  output: Options["output"],
  print: Print,
): string {
  if (schema === null)
    print("the module has no config schema, so it accepts any object");
  return output === "json" ? jsonLine(schema ?? {}) : jsonLines(schema ?? {});
}

async function inspectReference(
  ref: OciReference,
  { output, schema }: Options,
  { config, host, print }: CommandContext,
): Promise<void> {
  const publisher = openPublisher(config, host, print);
  try {
    const { artifact, configSchema, manifest } = await readArtifact(
      ref,
      publisher,
      config.maxModuleBytes,
    );
    if (schema) {
      process.stdout.write(schemaText(configSchema, output, print));
      return;
    }
    const code = await publisher
      .listCode(ref, artifact.digest, [], unboundedScope())
      .catch((thrown: unknown) => {
        // The module's own metadata is complete, so report the failure and continue.
        if (!(thrown instanceof LoaderError)) throw thrown;
        print(`cannot check for precompiled code: ${failureText(thrown)}`);
        return [];
      });
    const kinds = code.length === 0 ? [] : cpuTargets(config.moduleStackBytes);
    process.stdout.write(
      artifactReport(
        ref,
        artifact,
        manifest,
        precompiledCodeOf(code, kinds),
        output,
      ),
    );
  } finally {
    await publisher.close();
  }
}
