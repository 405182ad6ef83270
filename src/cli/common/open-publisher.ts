import {
  createPublisher,
  dockerConfigFileOf,
  type Publisher,
} from "../../loader/index.js";
import { schemeOptions, type Settings } from "../../runtime/settings.js";
import type { ModuleHost } from "./host.js";
import type { Say } from "./exit-code.js";
import { warningLogger } from "./loggers.js";

/**
 * Opens what speaks to registries, with this machine's Docker config.
 * @throws ConfigError flag-invalid when a file of --registry-ca cannot be used
 */
export function openPublisher(
  config: Settings,
  { clock, env }: Pick<ModuleHost, "clock" | "env">,
  say: Say,
): Publisher {
  return createPublisher(
    {
      ...schemeOptions(config),
      mirrors: config.registryMirrors,
      mirrorOnly: config.registryMirrorOnly,
      dockerConfigFile: dockerConfigFileOf(env),
      env,
    },
    { clock, logger: warningLogger(say) },
  );
}
