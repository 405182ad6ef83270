import type { Command } from "commander";

import type { FlagName } from "../../config/flags.js";
import { type LocalHost, openLocalFunction } from "../../runtime/local.js";
import { loggedText, moduleLogger, sayingSo } from "../common/guest-log.js";
import { readSettings } from "../../runtime/settings.js";
import { openUserCache } from "../../runtime/user-cache.js";
import type { FunctionClient } from "./function-client.js";

/**
 * A client for this very function, which then runs in this process, whatever the pipeline calls it.
 * @param flagNames those that the command has
 * @throws ConfigError flag-invalid, and as openLocalFunction
 */
export async function openLocalClient(
  command: Command,
  flagNames: readonly FlagName[],
  host: LocalHost,
): Promise<FunctionClient> {
  const say = (line: string): void => {
    process.stderr.write(`render: ${line}\n`);
  };
  const settings = readSettings(command, host.env, flagNames);
  const local = await openLocalFunction(
    ...[
      settings.moduleDir,
      settings,
      await openUserCache(host.env, host.clock),
      host,
    ],
    moduleLogger((line) => {
      say(loggedText(line));
    }),
  );
  return {
    call: (_functionName, request) => sayingSo(say, local.call(request)),
    close: () => local.close(),
  };
}
