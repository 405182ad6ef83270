import type { ModuleManifest } from "../../../admission/index.js";
import type {
  Digest,
  ModuleFile,
  OciReference,
} from "../../../common/ports.js";
import type { Runtime } from "../../../runtime/create.js";
import { openRuntime } from "../../common/open-runtime.js";
import { withShortRegistryErrors } from "../../common/registry-errors.js";
import type { Print } from "../../common/exit-code.js";
import { pinnedText } from "../../common/references.js";
import { warningLogger } from "../../common/loggers.js";
import { unboundedScope } from "../../common/scope.js";
import { resolveReference } from "../../common/find-module.js";
import type { CommandContext } from "./action.js";

/** A downloaded module and its manifest. */
export interface FetchedModule {
  readonly file: ModuleFile;
  readonly manifest: FetchedManifest | null;
  /** The reference, including the digest that its tag resolved to. */
  readonly ref: string;
  readonly imageDigest: Digest | null;
}

interface FetchedManifest {
  readonly bytes: Uint8Array;
  readonly manifest: ModuleManifest;
}

/**
 * Pulls a module and passes it to `use`. The file is deleted afterwards, unless `--cache-dir` is
 * set.
 */
export async function withFetchedModule<T>(
  ref: OciReference,
  { config, host, print }: CommandContext,
  use: (module: FetchedModule) => Promise<T>,
): Promise<T> {
  const runtime = await openRuntime(config, host, {
    cache: "temporary",
    logger: warningLogger(print),
    // Never use a stale digest for the tag.
    loader: { tags: { resolveIntervalMs: 0, maxStalenessMs: null } },
  });
  try {
    return await use(
      await withShortRegistryErrors(ref, () => pull(ref, runtime, print)),
    );
  } finally {
    await runtime.close();
  }
}

async function pull(
  ref: OciReference,
  { admission, loader }: Runtime,
  print: Print,
): Promise<FetchedModule> {
  const found = await resolveReference(ref, null, loader());
  const { imageDigest, module } = found;
  const delivered = await found.readModuleManifest(unboundedScope());
  const manifest = delivered && {
    bytes: delivered.bytes,
    manifest: admission.readModuleManifest(delivered, module.description),
  };
  print(`pulling ${module.description}`);
  return {
    file: await module.locate(),
    manifest,
    ref: imageDigest === null ? ref.text : pinnedText(ref, imageDigest),
    imageDigest,
  };
}
