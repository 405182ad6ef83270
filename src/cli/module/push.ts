import { type Command } from "commander";

import { admitInput } from "../../admission/index.js";
import { ConfigError } from "../../config/config.js";
import { quoted } from "../../common/errors.js";
import {
  createSourceParsers,
  type PushProgress,
  type SchemeOptions,
} from "../../loader/index.js";
import type { Digest, OciReference, Parsed } from "../../common/ports.js";
import { inputCeilings, schemeOptions } from "../../runtime/settings.js";
import { readAdapterMarker } from "./inspect/adapter-marker.js";
import { annotationsOf, parseAnnotations } from "./push/annotations.js";
import { warnIfTooLarge } from "./push/size-warning.js";
import {
  moduleBlock,
  moduleObject,
  requiresBlock,
  requiresObject,
} from "./shared/yaml-snippets.js";
import type { PrecompiledVariant } from "../../engine/index.js";
import {
  addCodeOptions,
  type CodeOptions,
  openPrecompiler,
} from "./compile/precompile.js";
import { refuseOptionWithNegation } from "../common/exclusive-options.js";
import type { ModuleHost } from "../common/host.js";
import { jsonLine } from "../common/json-line.js";
import {
  describeForPublication,
  compileModule,
  type LocalModule,
} from "./shared/local-module.js";
import { pinPublished, requirePinnable } from "../pin/published.js";
import { openPublisher } from "../common/open-publisher.js";
import { append, outputOption, type Pair } from "../common/options.js";
import type { Print } from "../common/exit-code.js";
import { withShortRegistryErrors } from "../common/registry-errors.js";
import { pinnedText, readReference } from "../common/references.js";
import { progressText } from "./shared/progress-text.js";
import { findManifestMismatch } from "./shared/stale-manifest.js";
import { envOption } from "../common/env-option.js";
import { functionNameOption } from "./shared/function-name.js";
import {
  privateModuleNote,
  pullSecretOption,
  type SecretReference,
} from "./shared/pull-secret.js";
import { operatorPolicyFor } from "./shared/grant-rules.js";
import { addAction, type CommandContext } from "./shared/action.js";
import {
  checkReplacement,
  findReplacement,
  lacksPullCredential,
  type Replacement,
  writeReplacement,
} from "./push/replace.js";
import { createdDate } from "./push/reproducible-date.js";
import { FileError } from "../files/error.js";
import { excludeOption } from "../files/directories/input-files.js";
import { withTemporaryDir } from "../files/temporary-dir.js";
import { warningText } from "../common/diagnostics.js";
import { unboundedScope } from "../common/scope.js";

/** Adds `module push`, which validates a module and publishes it. */
export function addPushCommand(group: Command, host: ModuleHost): void {
  const command = group.command("push");
  command
    .summary("publish a module to an OCI registry")
    .description(
      "Validate a module and its manifest, then publish them as an OCI artifact. A module that the runtime would refuse is not published.",
    )
    .argument("<wasm>", "module file")
    .argument(
      "<reference>",
      "destination, as registry/repository[:tag]; without a tag, the module is addressable only by digest",
    )
    .option(
      "--manifest <file>",
      "module manifest (default: wasmfn.yaml next to the module, if present)",
    )
    .option("--no-manifest", "publish without a module manifest")
    .option(
      "--annotation <key=value>",
      "OCI annotation to add to the artifact; repeatable",
      append,
    )
    .option(
      "--overwrite",
      "move a tag that already points to a different digest",
    )
    .option(
      "--pin <file>",
      "Composition file or directory in which to pin the steps that use <reference>, as `pin` does; repeatable",
      append,
    )
    .option(
      "--replace <function>",
      "with --pin: switch every step that calls this function, as in functionRef.name, to the module",
    )
    .addOption(
      envOption(
        command,
        "with --replace: variable to write to the steps' env as plain text, unless the manifest takes it from a credential; any other secret is refused",
      ),
    )
    .addOption(
      functionNameOption(
        "with --replace: name of function-wasm's Function object in the cluster",
      ),
    )
    .addOption(
      pullSecretOption(
        "with --replace: Secret with which the runtime pulls the module from a private repository",
      ),
    )
    .addOption(excludeOption())
    .addOption(outputOption("output format; json prints one object"))
    .addHelpText("after", HELP);
  refuseOptionWithNegation(command, "manifest");
  addCodeOptions(command);
  addAction(command, "module push", host, push);
}

const HELP = `
Registry credentials come from the Docker config (DOCKER_CONFIG).
Identical files produce the same digest; SOURCE_DATE_EPOCH sets the creation time.
Nothing is published if wasmfn.yaml was edited after the build copied it to out/.
With --pin, nothing is published if no step uses the reference or a file is not writable.
--replace moves each step's input to config, and keeps the rest of the file, in YAML or JSON.
It refuses a Helm template, and an --env variable that is clearly a secret, such as API_TOKEN or a
URL with a password. It warns about each Kustomize overlay that it affects.
Without --pull-secret, it prints a note if the module cannot be pulled anonymously.
An export from kubectl loses resourceVersion and the other fields that the API server sets. Do not
apply it: run the printed kubectl patch commands, which cannot overwrite a later change. Their files
are in <file>.patches, and --replace saves the old objects in <file>.before-<function>.

Examples:
  function-wasm module push out/greeter.wasm ghcr.io/acme/greeter:v1
  function-wasm module push out/greeter.wasm ghcr.io/acme/greeter:v1 --pin composition.yaml
  function-wasm module push out/hello.wasm ghcr.io/acme/hello:v1 --pin apis/ --replace fn-hello
  function-wasm module push out/greeter.wasm ghcr.io/acme/greeter:v1 --compiled-code-key ci.pem

Exit codes:
  0  success
  1  the module or its manifest was refused
  2  any other error`;

interface Options extends CodeOptions {
  readonly manifest?: string | false;
  readonly annotation?: readonly string[];
  readonly overwrite?: true;
  readonly exclude?: readonly string[];
  readonly pin?: readonly string[];
  readonly replace?: string;
  readonly env?: readonly Pair[];
  readonly functionName: string;
  readonly pullSecret?: SecretReference;
  readonly output: "text" | "json";
}

async function push(
  context: CommandContext,
  wasmFile: string,
  refText: string,
  options: Options,
  command: Command,
): Promise<void> {
  const { config, host, print } = context;
  const scheme = schemeOptions(config);
  const ref = readTarget(refText, scheme);
  const given = required(parseAnnotations(options.annotation ?? []));
  const created = required(createdDate(host.env));
  const parsers = createSourceParsers(scheme, TARGET_FORM);
  const { exclude } = options;
  const replacement = await replacementOf(ref, options, command, print);
  // The steps that use the reference already are pinned as without --replace.
  const pin = replacement?.switched.length === 0 ? undefined : options.pin;
  if (pin !== undefined) await requirePinnable(pin, ref, parsers, exclude);
  async function pinSteps(digest: Digest): Promise<void> {
    if (pin === undefined) return;
    const locations = await pinPublished(pin, ref, digest, parsers, exclude);
    for (const location of locations) print(`${location}: pinned to ${digest}`);
  }
  const { compiledCodeKey: keyFile, cpu } = options;
  if (keyFile === undefined && cpu !== undefined)
    throw new ConfigError("flag-invalid", "--cpu requires --compiled-code-key");
  if (options.manifest === undefined)
    await requireCurrentManifest(wasmFile, print);
  const publisher = openPublisher(config, host, print);
  const precompiler =
    keyFile === undefined
      ? null
      : await openPrecompiler(keyFile, cpu, { ...context, publisher });
  try {
    await withTemporaryDir(async (directory) => {
      let compiled: readonly PrecompiledVariant[] = [];
      const local = await compileModule(
        wasmFile,
        options.manifest,
        context,
        precompiler &&
          (async (file, maySnapshot) => {
            compiled = await precompiler.compile(
              file,
              precompiler.cpus,
              directory,
              maySnapshot,
            );
            return compiled;
          }),
      );
      const manifest = local.manifest?.manifest ?? null;
      if (replacement !== null)
        checkReplacement(replacement, manifest, (input) =>
          admitInput(input, inputCeilings(config), parsers),
        );
      if (precompiler === null) warnIfTooLarge(local, config, print);
      const publication = {
        ref,
        module: await describeForPublication(local),
        modulePath: local.file.filePath,
        manifestJson: local.manifest?.layerBytes ?? null,
        annotations: annotationsOf({
          given,
          created,
          wasmFile,
          manifest: local.manifest,
          marker: await readAdapterMarker(local.file.filePath),
        }),
        givenAnnotations: given,
        created,
        overwrite: options.overwrite ?? false,
        onProgress: (event: PushProgress) => print(progressText(event)),
      };
      const pushed = await withShortRegistryErrors(ref, () =>
        publisher.push(publication, unboundedScope()),
      );
      const { digest } = pushed;
      // Print the reference now: the module is published even if pushing its precompiled code
      // fails.
      process.stdout.write(report(ref, digest, local, options));
      if (replacement === null) await pinSteps(digest);
      await precompiler?.publishMissing(
        { ...ref, tag: null, digest },
        { ...pushed, module: local.file.digest },
        compiled,
      );
      if (replacement !== null) {
        await writeReplacement(replacement, manifest, digest, print);
        await pinSteps(digest);
      }
      if (replacement !== null && lacksPullCredential(replacement)) {
        const note = await privateModuleNote(
          publisher,
          ref,
          digest,
          "restore the Composition and switch it again",
        );
        if (note !== null) print(note);
      }
    });
  } finally {
    await precompiler?.close();
    await publisher.close();
  }
}

/** Returns null without `--replace`. */
async function replacementOf(
  ref: OciReference,
  options: Options,
  command: Command,
  print: Print,
): Promise<Replacement | null> {
  const { env, pin, replace } = options;
  if (replace !== undefined && pin !== undefined)
    return await findReplacement(ref, { ...options, pin, replace }, print);
  if (replace !== undefined)
    throw new ConfigError(
      "flag-invalid",
      "--replace requires --pin with the Compositions to switch",
    );
  if (
    env !== undefined ||
    command.getOptionValueSource("functionName") === "cli"
  )
    throw new ConfigError(
      "flag-invalid",
      "--env and --function-name require --replace",
    );
  if (options.pullSecret !== undefined)
    throw new ConfigError(
      "flag-invalid",
      "--pull-secret requires --replace; for a new step, pass it to module step",
    );
  return null;
}

const TARGET_FORM = "registry/repository[:tag]";

/**
 * Parses the destination reference. It must not have a digest, because the content determines the
 * digest.
 */
function readTarget(text: string, scheme: SchemeOptions): OciReference {
  const ref = readReference(text, scheme, TARGET_FORM);
  if (ref.digest === null) return ref;
  throw new ConfigError(
    "flag-invalid",
    `reference: expected ${TARGET_FORM}, got ${quoted(ref.text, 1000)}: the digest of an artifact comes from its content, and is printed when it is published`,
  );
}

function required<T>(parsed: Parsed<T>): T {
  if (parsed.kind === "ok") return parsed.value;
  throw new ConfigError("flag-invalid", parsed.message);
}

function report(
  ref: OciReference,
  digest: Digest,
  { abi, file, manifest }: LocalModule,
  { output, replace }: Options,
): string {
  const pinned = pinnedText(ref, digest);
  const requires = manifest && requiresObject(manifest.manifest);
  const operatorPolicy = operatorPolicyFor(manifest?.manifest ?? null);
  switch (output) {
    case "text":
      if (replace !== undefined)
        return `${pinned}\n${operatorText(operatorPolicy)}`;
      return `${pinned}\n\n${moduleBlock(pinned)}\n${requiresBlock(requires)}`;
    case "json":
      return jsonLine({
        ref: pinned,
        digest,
        moduleDigest: file.digest,
        sizeBytes: file.sizeBytes,
        abi,
        hasManifest: manifest !== null,
        module: moduleObject(pinned),
        requires,
        ...(replace !== undefined && { operatorPolicy }),
      });
  }
}

function operatorText(policy: string | null): string {
  if (policy === null) return "";
  return `\n// Add these rules to the operator's policy before you apply the Compositions.\n${policy}`;
}

/** @throws FileError */
async function requireCurrentManifest(
  wasmFile: string,
  print: Print,
): Promise<void> {
  const mismatch = await findManifestMismatch(wasmFile);
  if (mismatch === null) return;
  const message = `${mismatch.message}, or choose one with --manifest`;
  if (mismatch.isStale)
    throw new FileError("file-invalid", `the manifest is stale: ${message}`);
  print(warningText(message));
}
