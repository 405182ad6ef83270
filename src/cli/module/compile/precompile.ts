import { copyFile } from "node:fs/promises";

import type { Command } from "commander";

import { ConfigError } from "../../../config/config.js";
import {
  type PrecompiledVariant,
  cpuTargets,
  type CpuTarget,
  createAotCompiler,
} from "../../../engine/index.js";
import { quoted } from "../../../common/errors.js";
import {
  type CodeKey,
  codeKeyOf,
  type CodeSubject,
  type Publisher,
  type PushProgress,
  readSigningKey,
} from "../../../loader/index.js";
import type {
  PrecompiledLookup,
  Digest,
  ModuleFile,
  OciReference,
} from "../../../common/ports.js";
import { append } from "../../common/options.js";
import { engineOptions, type Settings } from "../../../runtime/settings.js";
import { noMetrics, silentLogger } from "../../../runtime/noop.js";
import { type CacheUse, openUserCache } from "../../../runtime/user-cache.js";
import { withProgress } from "../../common/guest-log.js";
import { openPrecompiledCache } from "./cache.js";
import { unboundedScope } from "../../common/scope.js";
import { progressText } from "../shared/progress-text.js";
import type { CommandContext } from "../shared/action.js";

/** The options of commands that publish precompiled code. */
export interface CodeOptions {
  readonly compiledCodeKey?: string;
  readonly cpu?: readonly string[];
}

/** Adds `--compiled-code-key` and `--cpu` to a command. */
export function addCodeOptions(command: Command): Command {
  return command
    .option(
      "--compiled-code-key <pem>",
      "Ed25519 private key that signs the precompiled code published with the module; servers with the matching --compiled-code-public-key skip compilation",
    )
    .option(
      "--cpu <kind>",
      "target CPU: x86-64-v2 (default) or x86-64-v3, or arm64 on an arm64 machine; repeatable",
      append,
    );
}

export interface CodeParts extends CommandContext {
  readonly publisher: Publisher;
}

/** Compiles modules ahead of time, and publishes the signed code. */
export interface Precompiler {
  /** The target CPUs. */
  readonly cpus: readonly CpuTarget[];
  /** The public key of the signing key. */
  readonly key: CodeKey;
  /**
   * Compiles a module for each of `cpus`, or takes the code from the cache.
   * @param directory an empty directory for the output
   * @throws EngineError
   */
  compile(
    module: ModuleFile,
    cpus: readonly CpuTarget[],
    directory: string,
    maySnapshot: boolean,
  ): Promise<readonly PrecompiledVariant[]>;
  publish(
    ref: OciReference,
    subject: CodeSubject,
    files: readonly PrecompiledVariant[],
  ): Promise<Digest>;
  /**
   * Publishes the code as an OCI referrer of a module, for the CPUs that have no published code yet.
   * @param ref a reference with a digest
   */
  publishMissing(
    ref: OciReference,
    subject: CodeSubject,
    compiled: readonly PrecompiledVariant[],
  ): Promise<void>;
  close(): Promise<void>;
}

/**
 * Creates a precompiler that signs with the private key in `file`.
 * @param cpuNames the values of `--cpu`
 * @throws ConfigError flag-invalid; LoaderError signature-trust-invalid
 */
export async function openPrecompiler(
  file: string,
  cpuNames: readonly string[] | undefined,
  { config, host, publisher, print }: CodeParts,
): Promise<Precompiler> {
  const signingKey = await readSigningKey({
    flag: "--compiled-code-key",
    file,
  });
  const maker = createAotCompiler(
    { ...engineOptions(config), maxConcurrentCompiles: 1 },
    host.clock,
    silentLogger,
    noMetrics,
  );
  const cpus = chooseCpus(cpuNames, config);
  const cache = await openUserCache(host.env, host.clock, host.warn);
  const codeCache = openPrecompiledCache(cache, host.clock);
  const key = codeKeyOf(signingKey);
  const onProgress = (event: PushProgress) => print(progressText(event));
  const publish: Precompiler["publish"] = (ref, subject, files) =>
    publisher.pushCode(
      { ref, subject, files, signingKey, onProgress },
      unboundedScope(),
    );
  return {
    cpus,
    key,
    async compile(module, wanted, directory, maySnapshot) {
      const compiled: PrecompiledVariant[] = [];
      for (const cpu of wanted) {
        const code = { module: module.digest, cpu, maySnapshot };
        const cached = await codeCache.find(code);
        if (cached !== null) {
          compiled.push(...cached);
          continue;
        }
        const activity = `compiling ${module.description} for ${cpu.cpu}`;
        print(activity);
        const fresh = await withProgress(
          print,
          maker.compile(module, cpu, directory, maySnapshot),
          () => activity,
        );
        await codeCache.store(code, fresh);
        compiled.push(...fresh);
      }
      return compiled;
    },
    publish,
    async publishMissing(ref, subject, compiled) {
      const missing = await publisher.missingCode(
        ref,
        subject,
        cpus,
        [key],
        unboundedScope(),
      );
      const files = compiled.filter(({ cpu }) =>
        missing.some((wanted) => wanted.cpu === cpu),
      );
      if (files.length === 0) print("precompiled code already exists");
      else await publish(ref, subject, files);
    },
    async close() {
      maker.close();
      await cache.close(NO_CACHE_USE);
    },
  };
}

/**
 * Exempts no additional files from eviction in the user cache. The published code is already marked
 * as recently used.
 */
const NO_CACHE_USE: CacheUse = {
  compiledDir: null,
  directories: () => [],
  usesSince: () => [],
};

/** The OCI subject that a module's precompiled code refers to. */
export async function subjectAt(
  ref: OciReference,
  module: Digest,
  { config, publisher }: Pick<CodeParts, "config" | "publisher">,
): Promise<CodeSubject> {
  const found = await publisher.inspect(
    ref,
    config.maxModuleBytes,
    unboundedScope(),
  );
  const { digest, mediaType, sizeBytes } = found;
  return { digest, mediaType, sizeBytes, module };
}

/** @throws ConfigError flag-invalid */
export function chooseCpus(
  names: readonly string[] | undefined,
  config: Settings,
): readonly CpuTarget[] {
  const known = cpuTargets(config.moduleStackBytes);
  // Default to the last CPU, which is the most widely compatible.
  if (names === undefined) return known.slice(-1);
  return [...new Set(names)].map((name) => {
    const found = known.find(({ cpu }) => cpu === name);
    if (found !== undefined) return found;
    const all = known.map(({ cpu }) => cpu).join(", ");
    throw new ConfigError(
      "flag-invalid",
      `--cpu: expected ${all}, got ${quoted(name)}`,
    );
  });
}

/**
 * Supplies locally precompiled code to an engine, which validates the module by loading that code.
 */
export function localCodeSearch(
  compiled: readonly PrecompiledVariant[],
): (compatibilityHashes: readonly string[]) => Promise<PrecompiledLookup> {
  return (hashes) => {
    const plain = compiled.find(
      ({ compatibilityHash, variant }) =>
        variant === "plain" && hashes.includes(compatibilityHash),
    );
    if (plain === undefined)
      return Promise.resolve({
        kind: "none",
        reason: "it was compiled for another CPU",
      });
    const { digest, kind, packedPath, sizeBytes } = plain;
    return Promise.resolve({
      kind: "found",
      plain: {
        digest,
        kind,
        sizeBytes,
        signedBy: LOCAL_CODE_KEY,
        writeTo: (filePath) => copyFile(packedPath, filePath),
      },
      snapshot: null,
    });
  };
}

/** The placeholder signing key ID of code that this process compiled. */
export const LOCAL_CODE_KEY = `sha256:${"0".repeat(64)}`;
