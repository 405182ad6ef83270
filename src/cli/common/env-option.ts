/** The `--env` option, which sets the `env` of a step's Input. */
import type { JsonObject } from "@bufbuild/protobuf";
import { InvalidArgumentError, Option } from "commander";

import { readStepEnv } from "../../admission/index.js";
import { errorText } from "../../common/errors.js";
import { appendPair, type Pair } from "./options.js";

export function envOption(description: string): Option {
  return new Option(
    "--env <name=value>",
    `${description}; repeatable`,
  ).argParser(appendVariable);
}

function appendVariable(
  text: string,
  previous?: readonly Pair[],
): readonly Pair[] {
  const given = appendPair(text, previous);
  try {
    readStepEnv(envFields(given)["env"]);
  } catch (thrown) {
    throw new InvalidArgumentError(errorText(thrown));
  }
  return given;
}

/** The Input's fields for `--env`. Escapes `$`, because the shell has already expanded the values. */
export function envFields(given: readonly Pair[] | undefined): JsonObject {
  if (given === undefined) return {};
  const env = given.map(([name, value]) => ({
    name,
    value: value.replaceAll("$", () => "$$"),
  }));
  return { env };
}
