import { open, stat } from "node:fs/promises";

import { checkAbi, type LayerOfFile } from "../../../admission/index.js";
import type { CodeForOthers } from "../../../engine/index.js";
import { escaped } from "../../../common/errors.js";
import { namingModule } from "../../../function/index.js";
import {
  findModuleFile,
  lookAtModuleFile,
  type PublishedModule,
} from "../../../loader/index.js";
import type { ModuleFile, RequestScope } from "../../../common/ports.js";
import { FileError } from "../../files/error.js";
import { engineOptions, type Settings } from "../../../runtime/settings.js";
import { noMetrics, silentLogger } from "../../../runtime/noop.js";
import { compileLogger } from "../../common/loggers.js";
import { MADE_HERE, searchAmong } from "../compile/precompile.js";
import { readComponentNames } from "./component-names.js";
import type { ModuleHost } from "../../common/host.js";
import { type ManifestOption, readManifestFile } from "./manifest-file.js";
import type { Say } from "../../common/exit-code.js";
import { openRuntime } from "../../common/open-runtime.js";

/** A module in a file that a runtime with these flags would take. */
export interface LocalModule {
  readonly file: ModuleFile;
  readonly abi: 1 | 2;
  /** null = it has none. */
  readonly manifest: LayerOfFile | null;
}

/** Compiles a module for other machines; an engine then tries what was made, instead of compiling again. */
export type CompileForOthers = (
  file: ModuleFile,
  maySnapshot: boolean,
) => Promise<readonly CodeForOthers[]>;

/**
 * Checks a module by its structure, in milliseconds, and its manifest as the runtime would. What only
 * the compiler would refuse passes.
 * @throws what the runtime would refuse it with, and FileError
 */
export async function checkModule(
  wasmFile: string,
  manifestOption: ManifestOption,
  config: Settings,
  host: ModuleHost,
  say: Say,
  scope: RequestScope,
): Promise<LocalModule> {
  const checker = host.createModuleChecker(
    engineOptions(config),
    ...[host.clock, silentLogger, noMetrics],
  );
  try {
    return await readModule(
      ...[wasmFile, manifestOption, config, say, scope],
      (file) => checker.check(file),
    );
  } finally {
    checker.close();
  }
}

/** How a module is compiled that is judged. */
export interface JudgedBy {
  /** `null` = for this one only. */
  readonly compileForOthers: CompileForOthers | null;
  /** Whether it will do that it was compiled quickly once, as `module run` does. */
  readonly isQuickEnough: boolean;
}

/**
 * Judges a module and its manifest as the runtime would. It is compiled, unless it is cached,
 * and nothing of it runs.
 * @throws what the runtime would refuse it with, and FileError
 */
export async function judgeModule(
  wasmFile: string,
  manifestOption: ManifestOption,
  config: Settings,
  host: ModuleHost,
  say: Say,
  scope: RequestScope,
  { compileForOthers, isQuickEnough }: JudgedBy,
): Promise<LocalModule> {
  return await readModule(
    ...[wasmFile, manifestOption, config, say, scope],
    async (file, maySnapshot) => {
      say(
        `compiling ${file.description} (${file.sizeBytes} bytes), unless it is cached`,
      );
      const made =
        compileForOthers && (await compileForOthers(file, maySnapshot));
      return await compiledAbi(
        ...[file, made, isQuickEnough, config, host, say, scope],
      );
    },
  );
}

/** @param abiOf tells the ABI of a module that is not refused */
async function readModule(
  wasmFile: string,
  manifestOption: ManifestOption,
  config: Settings,
  say: Say,
  scope: RequestScope,
  abiOf: (file: ModuleFile, maySnapshot: boolean) => Promise<1 | 2>,
): Promise<LocalModule> {
  await refuseNoFile(wasmFile);
  const file = await findModuleFile(wasmFile, config.maxModuleBytes, scope);
  const { description } = file;
  const manifest = await readManifestFile(
    manifestOption,
    wasmFile,
    description,
    say,
  );
  const abi = await abiOf(file, manifest?.manifest.snapshot ?? true);
  if (manifest !== null) checkAbi(manifest.manifest, description, abi);
  return { file, abi, manifest };
}

/**
 * Refuses what cannot be a module's file, before any of it is read.
 * @throws LoaderError, FileError
 */
export async function requireModuleFile(
  wasmFile: string,
  maxBytes: number,
): Promise<void> {
  await refuseNoFile(wasmFile);
  await lookAtModuleFile(wasmFile, maxBytes);
}

/** What the loader has no words for: it is not given such names by accident. */
async function refuseNoFile(wasmFile: string): Promise<void> {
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
 * What an artifact says of a module that was judged.
 * @throws Error when the file is no longer what it was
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

async function compiledAbi(
  file: ModuleFile,
  made: readonly CodeForOthers[] | null,
  isQuickEnough: boolean,
  config: Settings,
  host: ModuleHost,
  say: Say,
  scope: RequestScope,
): Promise<1 | 2> {
  const runtime = await openRuntime(config, host, {
    // What was made for others is tried, and of no use here afterwards.
    cache: made === null ? "user" : "temporary",
    logger: compileLogger(say),
    engine: {
      ...(isQuickEnough && { quickCodeOnDisk: "enough" }),
      trustedCodeKeys: made && (() => new Set([MADE_HERE])),
    },
  });
  try {
    const engine = runtime.engine();
    const found = {
      ...file,
      locate: () => Promise.resolve(file),
      ...(made !== null && { findCode: searchAmong(made) }),
    };
    const lease = await engine.load(found, scope).catch((thrown: unknown) => {
      throw namingModule(thrown, file.description);
    });
    lease.release();
    return lease.abi;
  } finally {
    await runtime.close([file.digest]);
  }
}
