/** The arguments and options of `module compare`. */
import { type Command, Option } from "commander";

import { ConfigError } from "../../../../config/config.js";
import { envOption } from "../../../common/env-option.js";
import { append, outputOption, type Pair } from "../../../common/options.js";
import { crdsOption, type KindOptions } from "../../../pipeline/known-kinds.js";
import {
  addPipelineOptions,
  PIPELINE_OPTIONS,
  type PipelineOptions,
} from "../../../pipeline/pipeline-options.js";
import {
  addRequestOptions,
  REQUEST_CONTENT_OPTIONS,
  type RequestOptions,
} from "../../../pipeline/request-options.js";
import type { Unusable } from "../samples.js";
import type { Both } from "../sides.js";
import { isServerAddress } from "../versions.js";
import type { RecordingOptions } from "./recorded-samples.js";
import type { CompositionOptions } from "./xrs/selection.js";

export interface Options
  extends
    Omit<RequestOptions, "xrd">,
    VerdictOptions,
    KindOptions,
    PipelineOptions,
    Partial<
      Omit<CompositionOptions, keyof PipelineOptions> & RecordingOptions
    > {
  readonly native?: string;
  readonly env?: readonly Pair[];
  readonly allowEgress?: true;
  readonly allowUnmatched?: true;
  readonly replacedPaths: readonly Unusable[];
  readonly oldManifest?: string;
  readonly newManifest?: string;
  readonly output: "json" | "markdown" | "text";
}

export interface VerdictOptions {
  readonly allowChanges?: true;
  readonly allowDelete?: readonly string[];
  readonly allowGenerated?: true;
  readonly allowRedacted?: true;
}

export function addCompareOptions(command: Command): void {
  command
    .argument(
      "[old]",
      "current version: a module file, registry/repository with a tag or digest, or a function's server as grpc://host:port; omit it with --native",
    )
    .argument(
      "[new]",
      "new version: a file, a reference or a server; omit both to compare --composition with --new-composition",
    )
    .option(
      "--only <kind/namespace/name>",
      "compare only this XR and show all its differences; repeatable",
      append,
    )
    .option(
      "--step <name>",
      "step to compare if several run <old>: its name with --xrs, its ID with --requests",
    )
    .addOption(
      envOption(
        command,
        "variable for the modules and --native, as in the container; replaces the step's env",
      ),
    )
    .option(
      "--allow-changes",
      "exit with 1 only if an XR fails, or a resource is deleted or left behind",
    )
    .option(
      "--allow-delete <pattern>",
      "with --allow-changes: accept the loss of resources with this name in the pipeline; * matches any text; repeatable",
      append,
    )
    .addOption(
      outputOption(
        "output format; json prints one object, markdown prints a pull request comment",
        ["markdown"],
      ),
    );
  addModuleOptions(command.optionsGroup("Comparing modules:"));
  addServerOptions(command.optionsGroup("Comparing with a function's server:"));
  addRecordingOptions(command.optionsGroup("On recorded requests:"));
  addExportOptions(command.optionsGroup(EXPORT_HEADING));
  addRequestOptions(
    command.optionsGroup("On either kind of input:"),
    new Option(
      "--xrd <path>",
      "YAML file or directory of XRDs, which default, prune and validate the XRs of their kinds; an XR from a cluster gets that only on the new side, except against a server, and is inconclusive if its XRD is missing; repeatable",
    ).argParser(append),
  ).addOption(crdsOption());
  for (const option of command.options)
    if (REQUEST_CONTENT_OPTIONS.some((name) => name === option.attributeName()))
      option.helpGroup(EXPORT_HEADING);
  addToleranceOptions(command.optionsGroup("Accepting inconclusive results:"));
}

const EXPORT_HEADING = "On exported XRs, instead of --requests:";

function addModuleOptions(command: Command): void {
  command
    .option(
      "--old-manifest <file>",
      "manifest of <old>, if it is a file (default: wasmfn.yaml next to it, if present)",
    )
    .option(
      "--new-manifest <file>",
      "manifest of <new>, if it is a file (default: wasmfn.yaml next to it, if present)",
    )
    .option(
      "--module <location>",
      "use the requests that ran any version of this module, such as ghcr.io/acme/greeter, instead of those that ran <old>",
    )
    .option(
      "--allow-egress",
      "really send the modules' HTTP requests that their manifests list, unless --sandbox-policy-file denies them; each is repeated many times",
    );
}

function addServerOptions(command: Command): void {
  command
    .addOption(
      new Option(
        "--native <command>",
        "start the function's own gRPC server as <old>, outside the sandbox; the shell command gets --insecure, --address and the --env variables",
      ).conflicts("oldManifest"),
    )
    .option(
      "--function <name>",
      "with --xrs: the function that the server runs, as in functionRef.name; every step that calls it is compared",
    );
}

function addRecordingOptions(command: Command): void {
  command
    .addOption(
      new Option(
        "--requests <path>",
        "file or directory of recorded requests (see `module recorded`), or of RunFunctionRequests in JSON; repeatable",
      )
        .argParser(append)
        .conflicts([
          "xrs",
          "deployedXrs",
          "composition",
          "function",
          "functions",
          "includeCreation",
          "newComposition",
          ...PIPELINE_OPTIONS,
          ...REQUEST_CONTENT_OPTIONS,
        ]),
    )
    .addOption(
      new Option(
        "--live-xrs <paths...>",
        "the XRs that exist now, from kubectl get -o yaml; finds those that are paused, deleted or missing from the recording",
      ).conflicts("xrs"),
    );
}

function addExportOptions(command: Command): void {
  command
    .option(
      "--xrs <paths...>",
      "YAML files or directories of XRs, from kubectl get -o yaml; an XR or claim from Git replaces its export, and needs --deployed-xrs",
    )
    .option(
      "--deployed-xrs <paths...>",
      "the same XRs and claims from Git, as they were before the pull request; shows which fields and XRs it removes",
    )
    .option("--composition <file>", "YAML file or directory of Compositions")
    .option(
      "--new-composition <file>",
      "the edited Compositions, whose pipelines are the new side",
    )
    .option(
      "--include-creation",
      "also compare each XR without its status and existing resources",
    )
    .option(
      "--functions <path>",
      "YAML file or directory of Functions, for other steps that have a development target",
    );
  addPipelineOptions(command);
}

function addToleranceOptions(command: Command): void {
  command
    .option(
      "--allow-generated",
      "accept values that both versions generate, such as passwords, and list their fields",
    )
    .option(
      "--allow-redacted",
      "accept an unchanged result even if part of the XR's spec or the config was redacted",
    )
    .option(
      "--allow-unmatched",
      "treat a required resource or schema as nonexistent if no file contains it",
    );
}

/**
 * Returns the argument for each side, or null if each side runs what its Compositions name. With
 * `--native`, the old one is its command.
 * @throws ConfigError flag-invalid, also for options that do not fit these sides
 */
export function readSides(
  args: readonly string[],
  options: Options,
): Both<string> | null {
  const { env, native, newComposition } = options;
  if (
    args.length === 0 &&
    native === undefined &&
    newComposition !== undefined
  ) {
    refuseModuleOptions(options);
    return null;
  }
  const [old, next, surplus] = native === undefined ? args : [native, ...args];
  if (old === undefined || next === undefined || surplus !== undefined)
    throw refuse(
      `expected two arguments, <old> and <new>, only <new> with --native, or none with --new-composition, got ${args.length}`,
    );
  if (native?.trim() === "")
    throw refuse(`--native: expected a command, such as 'go run .', got ""`);
  if (native !== undefined) return { old, new: next };
  if (options.function !== undefined && !args.some(isServerAddress))
    throw refuse(
      "--function: expected --native, or <old> or <new> to be grpc://host:port; for two modules, use --function-module",
    );
  if (env !== undefined && newComposition !== undefined)
    throw refuse(
      "--env cannot be used with --new-composition, because it would hide a variable that the new step lacks: move the variable into that step's env",
    );
  return { old, new: next };
}

function refuseModuleOptions(options: Options): void {
  const given = {
    "--env": options.env,
    "--function": options.function,
    "--module": options.module,
    "--new-manifest": options.newManifest,
    "--old-manifest": options.oldManifest,
    "--step": options.step,
  };
  for (const [flag, value] of Object.entries(given))
    if (value !== undefined)
      throw refuse(
        `${flag} needs <old> and <new>: without them, every step runs as its Composition specifies`,
      );
}

/** @throws ConfigError flag-invalid */
export function checkAllowDelete({ allowChanges, allowDelete }: Options): void {
  if (allowDelete === undefined) return;
  if (!allowChanges)
    throw refuse(
      "--allow-delete needs --allow-changes, because any difference gives exit code 1 without it",
    );
  if (allowDelete.includes(""))
    throw refuse(
      `--allow-delete: expected a resource's name in the pipeline, or a pattern such as 'migrate-*', got ""`,
    );
}

function refuse(problem: string): ConfigError {
  return new ConfigError("flag-invalid", problem);
}
