import { type Command } from "commander";

import type { ModuleManifest } from "../../admission/index.js";
import { addFlags, ConfigError } from "../../config/config.js";
import { commandFlags } from "../../config/flag-groups.js";
import { quoted } from "../../common/errors.js";
import {
  createSourceParsers,
  type PushProgress,
  type SchemeOptions,
} from "../../loader/index.js";
import type { Digest, OciReference, Parsed } from "../../common/ports.js";
import { createRequestScope } from "../../common/request-scope.js";
import { readSettings, schemeOptions } from "../../runtime/settings.js";
import { annotationsOf, parseAnnotations } from "./push/annotations.js";
import {
  moduleBlock,
  moduleObject,
  requiresBlock,
  requiresObject,
} from "./shared/yaml-snippets.js";
import type { CodeForOthers } from "../../engine/index.js";
import {
  addCodeOptions,
  type CodeOptions,
  openCodeShop,
  publishCode,
} from "./compile/precompile.js";
import { refuseOptionWithItsNo } from "../common/exclusive-options.js";
import type { ModuleHost } from "../common/host.js";
import { jsonLine } from "../common/json-line.js";
import {
  describeForPublication,
  judgeModule,
  type LocalModule,
} from "./shared/local-module.js";
import { pinPublished, requireNaming } from "../pin/published.js";
import { openPublisher } from "../common/open-publisher.js";
import { append, outputOption } from "../common/options.js";
import { attempt, type Say } from "../common/exit-code.js";
import { namingPlaceOnce } from "../common/registry-errors.js";
import { pinnedText, readReference } from "../common/references.js";
import { progressText } from "./shared/progress-text.js";
import { createdDate } from "./push/reproducible-date.js";
import { withTemporaryDir } from "../files/temporary-dir.js";

/** Adds `module push`, which publishes a module that the runtime would take. */
export function addPushCommand(group: Command, host: ModuleHost): void {
  const command = group
    .command("push")
    .description(
      "publish a module, and its manifest, as an OCI artifact; what the runtime would refuse is not published",
    )
    .argument("<wasm>", "the module's file")
    .argument(
      "<reference>",
      "registry/repository[:tag] to publish it under; without a tag it is found by its digest only",
    )
    .option(
      "--manifest <file>",
      "its manifest; without this option the wasmfn.yaml beside the module, if there is one",
    )
    .option("--no-manifest", "publish it without a manifest")
    .option(
      "--annotation <key=value>",
      "an annotation of the artifact; repeatable",
      append,
    )
    .option("--overwrite", "move a tag that already has another digest")
    .option(
      "--pin <file>",
      "write its digest into the steps of this Composition that name the reference, as `pin` does; a file or directory; repeatable",
      append,
    )
    .addOption(outputOption("text, or json: one object"));
  refuseOptionWithItsNo(command, "manifest");
  addCodeOptions(command);
  addFlags(command, commandFlags["module push"])
    .addHelpText("after", HELP)
    .action(async (wasmFile: string, refText: string, options: Options) => {
      process.exitCode = await attempt("module push", (say) =>
        push(wasmFile, refText, options, command, host, say),
      );
    });
}

const HELP = `
The registry is asked with the credential that the Docker config (DOCKER_CONFIG) has for it.
The same files make the same digest; SOURCE_DATE_EPOCH is the time of creation that it has.
With --pin nothing is published when no step names the reference, or a file cannot be written.

Exit code: 0 it is published, 1 the module or its manifest is refused, 2 anything else.`;

interface Options extends CodeOptions {
  readonly manifest?: string | false;
  readonly annotation?: readonly string[];
  readonly overwrite?: true;
  readonly pin?: readonly string[];
  readonly output: "text" | "json";
}

async function push(
  wasmFile: string,
  refText: string,
  options: Options,
  command: Command,
  host: ModuleHost,
  say: Say,
): Promise<void> {
  const { env } = host;
  const config = readSettings(command, env);
  const scheme = schemeOptions(config);
  const ref = readTarget(refText, scheme);
  const given = required(parseAnnotations(options.annotation ?? []));
  const created = required(createdDate(env));
  const parsers = createSourceParsers(scheme, TARGET_FORM);
  const { pin } = options;
  if (pin !== undefined) await requireNaming(pin, ref, parsers);
  const scope = createRequestScope({ deadlineAtMs: Infinity });
  const publisher = openPublisher(config, host, say);
  const code = await openCodeShop(options, { config, host, publisher, say });
  try {
    await withTemporaryDir(async (directory) => {
      const made: CodeForOthers[] = [];
      const local = await judgeModule(
        ...[wasmFile, options.manifest, config, host, say, scope],
        {
          isQuickEnough: true,
          compileForOthers:
            code &&
            (async (file, maySnapshot) => {
              made.push(
                ...(await code.make(file, code.cpus, directory, maySnapshot)),
              );
              return made;
            }),
        },
      );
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
        }),
        givenAnnotations: given,
        created,
        overwrite: options.overwrite ?? false,
        onProgress: (event: PushProgress) => say(progressText(event)),
      };
      const digest = await namingPlaceOnce(ref, () =>
        publisher.push(publication, scope),
      );
      // The module is there, whatever becomes of its code.
      process.stdout.write(report(ref, digest, local, options.output));
      for (const place of pin
        ? await pinPublished(pin, ref, digest, parsers)
        : [])
        say(`${place}: pinned to ${digest}`);
      if (code !== null)
        await publishCode(
          ...[{ ...ref, tag: null, digest }, local.file.digest, made],
          ...[code, publisher, config.maxModuleBytes, say, scope],
        );
    });
  } finally {
    await code?.close();
    await publisher.close();
  }
}

const TARGET_FORM = "registry/repository[:tag]";

/** Where it is to go: which digest it will have is not for the command line to say. */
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
  format: Options["output"],
): string {
  const pinned = pinnedText(ref, digest);
  const requires = requiresOf(manifest?.manifest ?? null);
  switch (format) {
    case "text":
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
      });
  }
}

function requiresOf(manifest: ModuleManifest | null) {
  return manifest === null ? null : requiresObject(manifest);
}
