import { createHash } from "node:crypto";
import { createReadStream } from "node:fs";
import { dirname, extname, join } from "node:path";

import type { JsonObject } from "@bufbuild/protobuf";
import { type Command } from "commander";

import { outputOption } from "../common/options.js";
import { ConfigError } from "../../config/config.js";
import { escaped, quoted } from "../../common/errors.js";
import type { ModuleFile, OciReference } from "../../common/ports.js";
import { FileError } from "../files/error.js";
import { writeYaml } from "../files/yaml/write-yaml.js";
import { schemeOptions } from "../../runtime/settings.js";
import {
  moduleBlock,
  moduleObject,
  requiresBlock,
  requiresObject,
} from "./shared/yaml-snippets.js";
import {
  type FetchedModule,
  withFetchedModule,
} from "./shared/fetched-module.js";
import { refuseOptionWithNegation } from "../common/exclusive-options.js";
import type { ModuleHost } from "../common/host.js";
import { jsonLine } from "../common/json-line.js";
import { type ManifestOption } from "./shared/manifest-file.js";
import { MANIFEST_NAME } from "./shared/project-files.js";
import { addAction, type CommandContext } from "./shared/action.js";
import type { Print } from "../common/exit-code.js";
import {
  isSameOutputFile,
  type OutputContent,
  type OutputFile,
  requireWritable,
  writeOutputFiles,
} from "../files/output-file.js";
import { readFullReference } from "../common/references.js";

/** Adds `module pull`, which writes a module and its manifest to files. */
export function addPullCommand(group: Command, host: ModuleHost): void {
  const command = group
    .command("pull")
    .summary("download a module from an OCI registry")
    .description("Download a module and its manifest from an OCI registry.")
    .argument(
      "<reference>",
      "OCI reference: registry/repository with a tag or digest",
    )
    .option(
      "--output-file <file>",
      "file to write the module to (default: <name>.wasm, named after the repository)",
    )
    .option(
      "--manifest-file <file>",
      "file to write the manifest to, as YAML, or as published if the name ends in .json (default: wasmfn.yaml next to the module)",
    )
    .option("--no-manifest-file", "do not write the manifest")
    .option("--force", "overwrite existing files")
    .addOption(outputOption("output format; json prints one object"))
    .addHelpText("after", HELP);
  refuseOptionWithNegation(command, "manifest-file");
  addAction(command, "module pull", host, pull);
}

const HELP = `
Registry credentials come from the Docker config (DOCKER_CONFIG).
Nothing is cached unless --cache-dir is set.

Examples:
  function-wasm module pull ghcr.io/acme/greeter:v1
  function-wasm module pull ghcr.io/acme/greeter:v1 --output-file out.wasm --no-manifest-file

Exit codes:
  0  success
  1  the artifact or its manifest was refused
  2  any other error`;

interface Options {
  readonly outputFile?: string;
  readonly manifestFile?: ManifestOption;
  readonly force?: true;
  readonly output: "text" | "json";
}

/** The output files. */
interface Destination {
  readonly wasm: OutputFile;
  /** null = the manifest is not written. */
  readonly manifest: OutputFile | null;
}

async function pull(
  context: CommandContext,
  refText: string,
  options: Options,
): Promise<void> {
  const { config, print } = context;
  const ref = readFullReference(refText, schemeOptions(config));
  const to = destination(ref, options);
  await requireDistinctFiles(to, options);
  await requireWritable(to.wasm);
  // The module may have no manifest, so check the manifest's output file early only if the user
  // specified it.
  if (options.manifestFile !== undefined && to.manifest !== null)
    await requireWritable(to.manifest);
  await withFetchedModule(ref, context, async (pulled) => {
    await writeFiles(pulled, to, print);
    process.stdout.write(report(pulled, to, options.output));
  });
}

const WASM_ADVICE =
  "overwrite it with --force, or choose another path with --output-file";
const MANIFEST_ADVICE =
  "overwrite it with --force, choose another path with --manifest-file, or pass --no-manifest-file";

function destination(ref: OciReference, options: Options): Destination {
  const { force, manifestFile, outputFile } = options;
  const replaces = force ?? false;
  const name = ref.repository.split("/").at(-1) ?? "module";
  const wasmFile = outputFile ?? `${name}.wasm`;
  return {
    wasm: {
      path: wasmFile,
      flag: "--output-file",
      replaces,
      advice: WASM_ADVICE,
    },
    manifest:
      manifestFile === false
        ? null
        : {
            path: manifestFile ?? join(dirname(wasmFile), MANIFEST_NAME),
            flag: "--manifest-file",
            replaces,
            advice: MANIFEST_ADVICE,
          },
  };
}

/**
 * Refuses the same path for the module and its manifest, because one would overwrite the other.
 * @throws ConfigError flag-invalid
 */
async function requireDistinctFiles(
  { wasm, manifest }: Destination,
  options: Options,
): Promise<void> {
  if (manifest === null) return;
  if (!(await isSameOutputFile(wasm.path, manifest.path))) return;
  const byDefault =
    options.manifestFile === undefined
      ? ` (by default ${MANIFEST_NAME} beside the module)`
      : "";
  throw new ConfigError(
    "flag-invalid",
    `--output-file and --manifest-file${byDefault} are the same file, ${quoted(wasm.path, 1000)}`,
  );
}

async function writeFiles(
  pulled: FetchedModule,
  to: Destination,
  print: Print,
): Promise<void> {
  const contents: OutputContent[] = [
    { file: to.wasm, chunks: contentOf(pulled.file) },
  ];
  if (pulled.manifest !== null && to.manifest !== null) {
    const { bytes } = pulled.manifest;
    const isJson = extname(to.manifest.path) === ".json";
    const chunks = [isJson ? bytes : yamlOf(bytes)];
    contents.push({ file: to.manifest, chunks });
  }
  for (const { file } of contents) await requireWritable(file);
  await writeOutputFiles(contents, (path, sizeBytes) => {
    print(`wrote ${escaped(path, 1000)} (${sizeBytes} bytes)`);
  });
}

/** @param json a manifest that has already been validated */
function yamlOf(json: Uint8Array): Uint8Array {
  const value = JSON.parse(Buffer.from(json).toString("utf8")) as JsonObject;
  return Buffer.from(writeYaml(value), "utf8");
}

/**
 * Streams the cached module and verifies its digest, because other processes can write to the
 * cache.
 */
async function* contentOf({ filePath, digest, description }: ModuleFile) {
  const hash = createHash("sha256");
  for await (const chunk of createReadStream(filePath)) {
    const bytes = chunk as Buffer;
    hash.update(bytes);
    yield bytes;
  }
  if (`sha256:${hash.digest("hex")}` === digest) return;
  throw new FileError(
    "file-invalid",
    `module ${description}: the cached file changed while it was being copied`,
  );
}

function report(
  { file, manifest, ref }: FetchedModule,
  to: Destination,
  format: Options["output"],
): string {
  const requires = manifest && requiresObject(manifest.manifest);
  switch (format) {
    case "text":
      return `${ref}\n\n${moduleBlock(ref)}\n${requiresBlock(requires)}`;
    case "json":
      return jsonLine({
        ref,
        moduleDigest: file.digest,
        sizeBytes: file.sizeBytes,
        outputFile: to.wasm.path,
        manifestFile: manifest && (to.manifest?.path ?? null),
        module: moduleObject(ref),
        requires,
      });
  }
}
