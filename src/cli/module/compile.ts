import type { Command } from "commander";

import { addFlags, ConfigError } from "../../config/config.js";
import { commandFlags } from "../../config/flag-groups.js";
import { createRequestScope } from "../../common/request-scope.js";
import { readSettings, schemeOptions } from "../../runtime/settings.js";
import {
  addCodeOptions,
  type CodeOptions,
  openCodeShop,
  subjectAt,
} from "./compile/precompile.js";
import { withFetchedModule } from "./shared/fetched-module.js";
import type { ModuleHost } from "../common/host.js";
import { openPublisher } from "../common/open-publisher.js";
import { attempt, type Say } from "../common/exit-code.js";
import { readFullReference } from "../common/references.js";
import { withTemporaryDir } from "../files/temporary-dir.js";

/** Adds `module compile`, which publishes the machine code of a module that is in a registry. */
export function addCompileCommand(group: Command, host: ModuleHost): void {
  const command = group
    .command("compile")
    .summary("precompile a published module")
    .description(
      "Compile a published module ahead of time for servers of this version, and push the signed code to the module's repository. Requires --compiled-code-key.",
    )
    .argument(
      "<reference>",
      "OCI reference: registry/repository with a tag or digest",
    );
  addCodeOptions(command);
  addFlags(command, commandFlags["module compile"])
    .addHelpText("after", HELP)
    .action(async (refText: string, options: CodeOptions) => {
      process.exitCode = await attempt("module compile", (say) =>
        compile(refText, options, command, host, say),
      );
    });
}

const HELP = `
Registry credentials come from the Docker config (DOCKER_CONFIG).
Precompiled code that already exists for this version and CPU is left unchanged.

Examples:
  function-wasm module compile ghcr.io/acme/greeter:v1 --compiled-code-key ci.pem
  function-wasm module compile ghcr.io/acme/greeter:v1 --compiled-code-key ci.pem --cpu x86-64-v3

Exit codes:
  0  success
  1  the module was refused
  2  any other error`;

async function compile(
  refText: string,
  options: CodeOptions,
  command: Command,
  host: ModuleHost,
  say: Say,
): Promise<void> {
  const config = readSettings(command, host.env);
  const ref = readFullReference(refText, schemeOptions(config));
  const scope = createRequestScope({ deadlineAtMs: Infinity });
  // The module may come from a mirror. Its code always goes to the registry.
  const direct = { ...config, registryMirrors: new Map<string, string>() };
  const publisher = openPublisher(direct, host, say);
  const code = await openCodeShop(options, { config, host, publisher, say });
  try {
    if (code === null)
      throw new ConfigError(
        "flag-invalid",
        "--compiled-code-key is required: servers run only signed precompiled code",
      );
    await withFetchedModule(ref, config, host, say, async (fetched) => {
      const { file, imageDigest: digest, manifest } = fetched;
      // By digest: the registry's tag may differ from its mirror's, or have moved since the pull.
      const subject = await subjectAt(
        { ...ref, tag: null, digest },
        ...[file.digest, publisher, config.maxModuleBytes, scope],
      );
      const missing = await code.missing(ref, subject, scope);
      if (missing.length === 0) {
        say("its compiled code is there already");
        return;
      }
      const maySnapshot = manifest?.manifest.snapshot ?? true;
      await withTemporaryDir(async (directory) => {
        const made = await code.make(file, missing, directory, maySnapshot);
        await code.publish(ref, subject, made, scope);
      });
    });
  } finally {
    await code?.close();
    await publisher.close();
  }
}
