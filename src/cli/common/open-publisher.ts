import {
  createPublisher,
  dockerConfigFileOf,
  type Publisher,
} from "../../loader/index.js";
import { schemeOptions, type Settings } from "../../runtime/settings.js";
import type { ModuleHost } from "./host.js";
import type { Print } from "./exit-code.js";
import { warningLogger } from "./loggers.js";

/**
 * Creates a registry client that uses the local Docker config.
 * @throws ConfigError flag-invalid if a --registry-ca file is unusable
 */
export function openPublisher(
  config: Settings,
  { clock, env }: Pick<ModuleHost, "clock" | "env">,
  print: Print,
): Publisher {
  return createPublisher(
    {
      ...schemeOptions(config),
      mirrors: config.registryMirrors,
      mirrorOnly: config.registryMirrorOnly,
      dockerConfigFile: dockerConfigFileOf(env),
      env,
    },
    { clock, logger: warningLogger(print) },
  );
}
