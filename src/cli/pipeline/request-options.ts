/** The options that describe a request. `render`, `module run` and `module compare` all take them. */
import { type Command, Option } from "commander";

import { append, appendPair, type Pair } from "../common/options.js";
import { excludeOption } from "../files/directories/input-files.js";
import type { RequirementKind } from "./requirements.js";

export interface XrOptions {
  readonly xrName?: string;
  readonly xrd?: string;
}

export interface RequestOptions extends XrOptions {
  readonly exclude?: readonly string[];
  readonly observedResources?: readonly string[];
  readonly observed?: readonly string[];
  readonly requiredResources?: readonly string[];
  readonly extraResources?: readonly string[];
  readonly requiredSchemas?: string;
  readonly contextValues?: readonly Pair[];
  readonly context?: readonly Pair[];
  readonly contextFiles?: readonly Pair[];
  readonly functionCredentials?: readonly string[];
}

/** The options that have no effect when a complete request is supplied. */
export const REQUEST_CONTENT_OPTIONS = [
  "xrName",
  "xrd",
  "observedResources",
  "observed",
  "contextValues",
  "context",
  "contextFiles",
] as const satisfies readonly (keyof RequestOptions)[];

export function hasObserved(options: RequestOptions): boolean {
  return (options.observedResources ?? options.observed) !== undefined;
}

/** Whether the options specify what functions get for one kind of requirement, even if that is nothing. */
export function hasFlagFor(
  kind: RequirementKind,
  { extraResources, requiredResources, requiredSchemas }: RequestOptions,
): boolean {
  const given = {
    resources: requiredResources ?? extraResources,
    schemas: requiredSchemas,
  };
  return given[kind] !== undefined;
}

/** The files and directories that the options name. */
export function requestFiles(options: RequestOptions): string[] {
  return [
    options.xrd,
    options.observed,
    options.observedResources,
    options.requiredResources,
    options.extraResources,
    options.requiredSchemas,
    options.functionCredentials,
    options.contextFiles?.map(([, file]) => file),
  ]
    .flat()
    .filter((file) => file !== undefined);
}

/** @param xrdOption replaces the option for one XRD */
export function addXrOptions(
  command: Command,
  xrdOption: Option = new Option(
    "--xrd <file>",
    "YAML file of the XRD, which is used to default, prune and validate the XR",
  ),
): Command {
  return command
    .option(
      "--xr-name <name>",
      "select one XR from a file with several: name or namespace/name",
    )
    .addOption(xrdOption);
}

export function addRequestOptions(
  command: Command,
  xrdOption?: Option,
): Command {
  return addXrOptions(command, xrdOption)
    .option(
      "-o, --observed-resources <path>",
      "YAML file or directory of existing composed resources and their connection Secrets; repeatable",
      append,
    )
    .option("--observed <path>", "alias of --observed-resources", append)
    .option(
      "-e, --required-resources <path>",
      "YAML file or directory of resources that functions may require; repeatable",
      append,
    )
    .option("--extra-resources <path>", "alias of --required-resources", append)
    .option(
      "-s, --required-schemas <path>",
      "directory of OpenAPI documents with schemas that functions may require, from `kubectl get --raw /openapi/v3/<group-version>`",
    )
    .option(
      "--context-values <key=value>",
      "set a context key to a YAML or JSON value; repeatable",
      appendPair,
    )
    .option("--context <key=value>", "alias of --context-values", appendPair)
    .option(
      "--context-files <key=file>",
      "set a context key from a file; repeatable",
      appendPair,
    )
    .option(
      "--function-credentials <path>",
      "YAML file or directory of the Secrets for step credentials; repeatable",
      append,
    )
    .addOption(excludeOption());
}
