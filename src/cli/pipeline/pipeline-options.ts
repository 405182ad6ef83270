/** The options that specify how a pipeline's functions run. `render` and `module compare` take them. */
import { type Command, InvalidArgumentError, Option } from "commander";

import { parseTimeoutMs } from "../../config/flag-values.js";
import { append, appendPair, type Pair } from "../common/options.js";
import { parseTarget, type Target } from "./functions.js";
import type { Timeout } from "./routed-client.js";

export interface PipelineOptions {
  readonly skipFunction?: readonly string[];
  readonly functionModule?: readonly Pair[];
  readonly functionAnnotations?: readonly Pair[];
  readonly target?: readonly Target[];
  readonly timeout: Timeout;
}

export const PIPELINE_OPTIONS = [
  "skipFunction",
  "functionModule",
  "functionAnnotations",
  "target",
  "timeout",
] as const satisfies readonly (keyof PipelineOptions)[];

export function addPipelineOptions(command: Command): Command {
  return command
    .option(
      "--skip-function <name>",
      "skip a function's steps, which makes the output partial; repeatable",
      append,
    )
    .option(
      "--function-module <name=module>",
      "run another function's steps with its converted module, a file or an OCI reference; repeatable",
      appendPair,
    )
    .option(
      "-a, --function-annotations <key=value>",
      "set or override an annotation on every Function; repeatable",
      appendPairs,
    )
    .option(
      "--target <[name=]host:port>",
      "call one function, or else every function, at this address, overriding the Functions file; repeatable",
      appendTarget,
    )
    .addOption(
      new Option(
        "--timeout <duration>",
        "total time limit for a pipeline's calls to functions that run as servers",
      )
        .argParser(timeout)
        .default(timeout("1m"), "1m"),
    );
}

/** Accepts comma-separated pairs, as `crossplane render` does. */
function appendPairs(text: string, previous: readonly Pair[] = []): Pair[] {
  return text
    .split(",")
    .reduce<Pair[]>((pairs, pair) => appendPair(pair, pairs), [...previous]);
}

function timeout(text: string): Timeout {
  const parsed = parseTimeoutMs(text);
  if (parsed.kind === "ok") return parsed.value;
  throw new InvalidArgumentError(`expected ${parsed.expected}`);
}

function appendTarget(
  text: string,
  previous: readonly Target[] = [],
): Target[] {
  const separator = text.lastIndexOf("=");
  const address = parseTarget(text.slice(separator + 1));
  if (address === null || separator === 0)
    throw new InvalidArgumentError(
      "expected host:port or dns:///host:port, after an optional function name and =",
    );
  const name = separator === -1 ? null : text.slice(0, separator);
  return [...previous, { name, address }];
}
