import { open, stat } from "node:fs/promises";

import { checkAbi, type ManifestLayer } from "../../../admission/index.js";
import type { CheckResult, PrecompiledVariant } from "../../../engine/index.js";
import { escaped } from "../../../common/errors.js";
import { withModuleName } from "../../../function/index.js";
import {
  findModuleFile,
  statModuleFile,
  type PublishedModule,
} from "../../../loader/index.js";
import type { ModuleFile } from "../../../common/ports.js";
import { FileError } from "../../files/error.js";
import { engineOptions } from "../../../runtime/settings.js";
import { noMetrics, silentLogger } from "../../../runtime/noop.js";
import { withProgress } from "../../common/guest-log.js";
import { LOCAL_CODE_KEY, localCodeSearch } from "../compile/precompile.js";
import { readComponentNames } from "./component-names.js";
import { type ManifestOption, readManifestFile } from "./manifest-file.js";
import type { CommandContext } from "./action.js";
import { openRuntime } from "../../common/open-runtime.js";
import { unboundedScope } from "../../common/scope.js";

/** A module file that a runtime with the same flags would accept. */
export interface LocalModule extends CheckResult {
  readonly file: ModuleFile;
  /** null = the module has no manifest. */
  readonly manifest: ManifestLayer | null;
}

/**
 * Precompiles a module for publishing. The engine then validates the precompiled code instead of
 * compiling again.
 */
export type CompileForOthers = (
  file: ModuleFile,
  maySnapshot: boolean,
) => Promise<readonly PrecompiledVariant[]>;

/**
 * Validates a module's structure and its manifest, which takes milliseconds. Errors that only the
 * compiler detects are not found.
 * @throws the error with which the runtime would refuse the module; FileError
 */
export async function checkModule(
  wasmFile: string,
  manifestOption: ManifestOption,
  { config, host, print }: CommandContext,
): Promise<LocalModule> {
  await requireFilePath(wasmFile);
  const file = await findModuleFile(
    wasmFile,
    config.maxModuleBytes,
    unboundedScope(),
  );
  const { description } = file;
  const manifest = await readManifestFile(
    manifestOption,
    wasmFile,
    description,
    print,
  );
  const checker = host.createModuleChecker(
    engineOptions(config),
    host.clock,
    silentLogger,
    noMetrics,
  );
  const checked = await checker.check(file).finally(() => checker.close());
  if (manifest !== null) checkAbi(manifest.manifest, description, checked.abi);
  return { ...checked, file, manifest };
}

/**
 * Validates a module and its manifest as the runtime would, and runs none of its code. Only the
 * server's own compiler counts, so cached baseline code does not replace the compile.
 * @param compileForOthers null = compile only for this machine
 * @throws the error with which the runtime would refuse it; FileError
 */
export async function compileModule(
  wasmFile: string,
  manifestOption: ManifestOption,
  context: CommandContext,
  compileForOthers: CompileForOthers | null = null,
): Promise<LocalModule> {
  // The engine does not check a cached module, which may have been compiled with other limits.
  const local = await checkModule(wasmFile, manifestOption, context);
  const { file, manifest } = local;
  context.print(
    `compiling ${file.description} (${file.sizeBytes} bytes), unless it is cached`,
  );
  const maySnapshot = manifest?.manifest.snapshot ?? true;
  const precompiled =
    compileForOthers && (await compileForOthers(file, maySnapshot));
  await requireLoadable(file, precompiled, context);
  return local;
}

/**
 * Refuses a path that cannot be a module file, without reading it.
 * @throws LoaderError, FileError
 */
export async function requireModuleFile(
  wasmFile: string,
  maxBytes: number,
): Promise<void> {
  await requireFilePath(wasmFile);
  await statModuleFile(wasmFile, maxBytes);
}

/**
 * Reports clear errors for an empty path or a directory, two usage errors that the loader does not
 * explain.
 */
async function requireFilePath(wasmFile: string): Promise<void> {
  if (wasmFile === "")
    throw new FileError(
      "file-invalid",
      'module: expected the path of a file, got ""',
    );
  const isDirectory = await stat(wasmFile).then(
    (stats) => stats.isDirectory(),
    () => false,
  );
  if (isDirectory)
    throw new FileError(
      "file-invalid",
      `module ${escaped(wasmFile, 1000)}: expected a file, got a directory`,
    );
}

/**
 * Describes a validated module for its OCI config.
 * @throws Error if the file has changed since it was validated
 */
export async function describeForPublication({
  file: { digest, filePath, sizeBytes, description },
  abi,
}: LocalModule): Promise<PublishedModule> {
  if (abi === 1) return { digest, sizeBytes, abi };
  const handle = await open(filePath);
  try {
    const component = await readComponentNames(handle, sizeBytes);
    return { digest, sizeBytes, abi, component };
  } catch (thrown) {
    const reason = thrown instanceof Error ? thrown.message : String(thrown);
    throw new Error(`module ${description}: ${escaped(reason)}`, {
      cause: thrown,
    });
  } finally {
    await handle.close();
  }
}

async function requireLoadable(
  file: ModuleFile,
  precompiled: readonly PrecompiledVariant[] | null,
  { config, host, print }: CommandContext,
): Promise<void> {
  const runtime = await openRuntime(config, host, {
    // Precompiled code is only validated here, so it is not added to the user's cache.
    cache: precompiled === null ? "user" : "temporary",
    engine: {
      trustedCodeKeys: precompiled && (() => new Set([LOCAL_CODE_KEY])),
    },
  });
  try {
    const engine = runtime.engine();
    const found = {
      ...file,
      locate: () => Promise.resolve(file),
      ...(precompiled !== null && { findCode: localCodeSearch(precompiled) }),
    };
    const lease = await withProgress(
      print,
      engine.load(found, unboundedScope()),
      () => `compiling ${file.description}`,
    ).catch((thrown: unknown) => {
      throw withModuleName(thrown, file.description);
    });
    lease.release();
  } finally {
    await runtime.close([file.digest]);
  }
}
