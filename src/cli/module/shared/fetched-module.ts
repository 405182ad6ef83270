import {
  AdmissionError,
  type ModuleManifest,
  readManifest,
} from "../../../admission/index.js";
import type {
  Digest,
  ModuleManifestBytes,
  ModuleFile,
  OciReference,
} from "../../../common/ports.js";
import { createRequestScope } from "../../../common/request-scope.js";
import type { Runtime } from "../../../runtime/create.js";
import type { Settings } from "../../../runtime/settings.js";
import { openRuntime } from "../../common/open-runtime.js";
import { namingPlaceOnce } from "../../common/registry-errors.js";
import type { ModuleHost } from "../../common/host.js";
import type { Say } from "../../common/exit-code.js";
import { pinnedText } from "../../common/references.js";
import { warningLogger } from "../../common/loggers.js";

/** A module on this machine, and its manifest. */
export interface FetchedModule {
  readonly file: ModuleFile;
  readonly manifest: FetchedManifest | null;
  /** With the digest that a tag led to. */
  readonly ref: string;
  readonly imageDigest: Digest | null;
}

interface FetchedManifest {
  readonly bytes: Uint8Array;
  readonly manifest: ModuleManifest;
}

/** Pulls a module. Its file exists until `use` ends, unless `--cache-dir` is given. */
export async function withFetchedModule<T>(
  ref: OciReference,
  config: Settings,
  host: ModuleHost,
  say: Say,
  use: (module: FetchedModule) => Promise<T>,
): Promise<T> {
  const runtime = await openRuntime(config, host, {
    cache: "temporary",
    logger: warningLogger(say),
    // Never use a stale digest for the tag.
    loader: { tags: { resolveIntervalMs: 0, maxStalenessMs: null } },
  });
  try {
    return await use(await namingPlaceOnce(ref, () => pull(ref, runtime, say)));
  } finally {
    await runtime.close();
  }
}

async function pull(
  ref: OciReference,
  { loader }: Runtime,
  say: Say,
): Promise<FetchedModule> {
  const scope = createRequestScope({ deadlineAtMs: Infinity });
  const found = await loader().resolve(
    { type: "OCI", ref, expectedDigest: null, credentials: null },
    { credentialOf: () => null, redirectFence: null },
    scope,
  );
  const { imageDigest, module } = found;
  const delivered = await found.readModuleManifest(scope);
  const manifest = delivered && readFetched(delivered, module.description);
  say(`pulling ${module.description}`);
  return {
    file: await module.locate(),
    manifest,
    ref: imageDigest === null ? ref.text : pinnedText(ref, imageDigest),
    imageDigest,
  };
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
