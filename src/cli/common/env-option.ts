/** The `--env` option, which sets the `env` of a step's Input. */
import type { JsonObject } from "@bufbuild/protobuf";
import { type Command, Option } from "commander";

import { readStepEnv } from "../../admission/index.js";
import { errorText } from "../../common/errors.js";
import { appendPair, type Pair } from "./options.js";

const FLAGS = "--env <name=value>";

export function envOption(command: Command, description: string): Option {
  return new Option(FLAGS, `${description}; repeatable`).argParser(
    (text, previous?: readonly Pair[]): readonly Pair[] => {
      try {
        const given = appendPair(text, previous);
        readStepEnv(envFields(given)["env"]);
        return given;
      } catch (thrown) {
        // Commander's own message would quote the argument, which may be a secret.
        return command.error(
          `error: option '${FLAGS}' is invalid. ${errorText(thrown)}`,
        );
      }
    },
  );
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
