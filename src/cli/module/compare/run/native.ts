/** `--native` starts the function's own server as the old side. */
import type { RuntimeHost } from "../../../../runtime/create.js";
import type { Print } from "../../../common/exit-code.js";
import { withProgress } from "../../../common/guest-log.js";
import type { Pair } from "../../../common/options.js";
import {
  type NativeServer,
  startNativeServer,
} from "../../run/native-server.js";
import type { Redact } from "../redaction.js";
import type { FunctionServer } from "../versions.js";
import { openFunctionServer } from "./function-server.js";

/** @throws ConfigError flag-invalid if the server does not start */
export async function openNativeServer(
  command: string,
  variables: readonly Pair[],
  redact: Redact,
  host: RuntimeHost,
  print: Print,
): Promise<FunctionServer> {
  // A pod's time zone is UTC.
  const env = { ...host.env, TZ: "UTC", ...Object.fromEntries(variables) };
  let describeWait = (): string => "";
  const onStart = (describe: () => string): void => {
    describeWait = describe;
  };
  async function start(wantedPort?: number): Promise<NativeServer> {
    const started = await withProgress(
      print,
      startNativeServer(command, env, { onStart, redact, wantedPort }),
      () => describeWait(),
    );
    // The log of hundreds of calls would bury the report, and may contain their secrets.
    started.mute();
    return started;
  }

  let running = await start();
  async function restart(): Promise<void> {
    await running.stop();
    running = await start(running.port);
  }
  try {
    const server = await openFunctionServer(
      `grpc://${running.address}`,
      "--native",
      host.clock,
      restart,
    );
    return {
      ...server,
      name: "--native",
      async close() {
        await server.close();
        await running.stop();
      },
    };
  } catch (thrown) {
    await running.stop();
    throw thrown;
  }
}
