import type { Command } from "commander";

import { callFunction } from "../../runtime/call.js";
import type { RuntimeHost } from "../../runtime/create.js";
import { readSettings } from "../../runtime/settings.js";
import { sayingSo } from "../common/guest-log.js";
import { openRunRuntime } from "../common/open-runtime.js";
import type { FunctionClient } from "./function-client.js";

/**
 * A client for this very function, which then runs in this process, whatever the pipeline calls it.
 * @throws as createRuntime
 */
export async function openLocalClient(
  command: Command,
  host: RuntimeHost,
): Promise<FunctionClient> {
  const say = (line: string): void => {
    process.stderr.write(`render: ${line}\n`);
  };
  const runtime = await openRunRuntime(
    readSettings(command, host.env),
    host,
    say,
  );
  try {
    const run = runtime.createFunction();
    return {
      call: (_functionName, request) =>
        sayingSo(say, callFunction(run, request)),
      close: () => runtime.close(),
    };
  } catch (thrown) {
    await runtime.close();
    throw thrown;
  }
}
