import {
  AdmissionError,
  type ModuleManifest,
  readManifest,
} from "../../../admission/index.js";
import { COMMAND_BUDGET_MS, createLoader } from "../../../loader/index.js";
import type {
  ModuleManifestBytes,
  ModuleFile,
  OciReference,
} from "../../../common/ports.js";
import { createRequestScope } from "../../../common/request-scope.js";
import {
  loaderOptions,
  schemeOptions,
  type Settings,
} from "../../../runtime/settings.js";
import { noMetrics } from "../../../runtime/noop.js";
import type { ModuleHost } from "../../common/host.js";
import type { Say } from "../../common/exit-code.js";
import { pinnedText } from "../../common/references.js";
import { warningLogger } from "../../common/warning-logger.js";

/** A module on this machine, and its manifest. */
export interface FetchedModule {
  readonly file: ModuleFile;
  readonly manifest: FetchedManifest | null;
  /** With the digest that a tag led to. */
  readonly ref: string;
}

interface FetchedManifest {
  readonly bytes: Uint8Array;
  readonly manifest: ModuleManifest;
}

/** Its file lies in the cache directory. */
export async function fetchModule(
  ref: OciReference,
  config: Settings,
  { clock, env }: ModuleHost,
  say: Say,
): Promise<FetchedModule> {
  const scope = createRequestScope({ deadlineAtMs: Infinity });
  const loader = createLoader(
    {
      ...loaderOptions(config, schemeOptions(config), env),
      // Whoever pulls a tag wants to know where it leads now.
      tags: { resolveIntervalMs: 0, maxStalenessMs: null },
      resolveBudgetMs: COMMAND_BUDGET_MS,
    },
    { clock, logger: warningLogger(say), metrics: noMetrics },
  );
  try {
    const found = await loader.resolve(
      { type: "OCI", ref, expectedDigest: null, credentials: null },
      { credentialOf: () => null, redirectFence: null },
      scope,
    );
    const { description } = found.module;
    const delivered = await found.readModuleManifest(scope);
    const manifest = delivered && readFetched(delivered, description);
    say(`pulling ${description}`);
    const file = await found.module.locate();
    const { imageDigest: manifestDigest } = found;
    return {
      file,
      manifest,
      ref: manifestDigest === null ? ref.text : pinnedText(ref, manifestDigest),
    };
  } finally {
    await loader.close();
  }
}

function readFetched(
  { bytes, form }: ModuleManifestBytes,
  description: string,
): FetchedManifest {
  const read = readManifest(form, bytes);
  if (read.kind === "ok") return { bytes, manifest: read.value };
  throw new AdmissionError(
    "manifest-invalid",
    `module ${description}: its manifest is invalid: ${read.message}`,
  );
}
