import type { Command } from "commander";

import { addFlags, ConfigError } from "../../config/config.js";
import { commandFlags } from "../../config/flag-groups.js";
import type { OciReference } from "../../common/ports.js";
import type { CpuTarget } from "../../engine/index.js";
import {
  type CodeKey,
  codeKeyOf,
  type CodeSubject,
  readCodeKeys,
  readSigningKey,
} from "../../loader/index.js";
import {
  codeKeysFile,
  readSettings,
  type Settings,
} from "../../runtime/settings.js";
import {
  addCodeOptions,
  chooseCpus,
  type CodeOptions,
  type CodeParts,
  type Precompiler,
  openPrecompiler,
  subjectAt,
} from "./compile/precompile.js";
import { readTargets, type Target } from "./compile/targets.js";
import {
  type FetchedModule,
  withFetchedModule,
} from "./shared/fetched-module.js";
import { failureText } from "../common/error-text.js";
import type { ModuleHost } from "../common/host.js";
import { openPublisher } from "../common/open-publisher.js";
import {
  runCommandWithExitCode,
  type ExitCode,
  exitCodeOf,
  type Print,
} from "../common/exit-code.js";
import { unboundedScope } from "../common/scope.js";
import { excludeOption } from "../files/directories/input-files.js";
import { withTemporaryDir } from "../files/temporary-dir.js";

interface Options extends CodeOptions {
  readonly exclude?: readonly string[];
  readonly check?: true;
}

/** Adds `module compile`, which publishes precompiled code for modules in a registry. */
export function addCompileCommand(group: Command, host: ModuleHost): void {
  const command = group
    .command("compile")
    .summary("precompile published modules")
    .description(
      "Compile published modules ahead of time for servers of this version, and push the signed code to each module's repository. Requires --compiled-code-key.",
    )
    .argument(
      "<modules...>",
      "OCI references with a tag or digest, files with Compositions, or directories to search recursively for .yaml and .yml files; - reads stdin",
    )
    .addOption(excludeOption())
    .option(
      "--check",
      "push nothing, and exit with 1 if a module has no precompiled code for this version; --compiled-code-public-key is sufficient",
    );
  addCodeOptions(command);
  addFlags(command, commandFlags["module compile"])
    .addHelpText("after", HELP)
    .action(async (args: string[], options: Options) => {
      process.exitCode = await runCommandWithExitCode(
        "module compile",
        (print) => compileAll(args, options, command, host, print),
      );
    });
}

const HELP = `
Registry credentials come from the Docker config (DOCKER_CONFIG).
Precompiled code that already exists for this version and CPU is left unchanged.

A step's module is the one that its digest names. Steps with module.from, and HTTP and Path modules,
are skipped and listed on stderr. A module that fails does not stop the others. Unless the only
argument is a reference, stdout has one line per module: published, up to date, missing or failed.

Examples:
  function-wasm module compile ghcr.io/acme/greeter:v1 --compiled-code-key ci.pem --cpu x86-64-v3

  # Before an upgrade, with the new release: every module that the cluster's Compositions use
  kubectl get compositions -o yaml | function-wasm module compile - --compiled-code-key ci.pem

  # Fail a CI job if code is missing
  function-wasm module compile --check compositions/ --compiled-code-public-key ci.pub

Exit codes:
  0  success
  1  a module was refused or, with --check, lacks precompiled code
  2  any other error`;

interface Job extends CodeParts {
  readonly cpus: readonly CpuTarget[];
  /** Existing precompiled code is treated as published only if one of these keys signed it. */
  readonly keys: readonly CodeKey[];
  /** Null with `--check`. */
  readonly precompiler: Precompiler | null;
}

async function compileAll(
  args: readonly string[],
  options: Options,
  command: Command,
  host: ModuleHost,
  print: Print,
): Promise<ExitCode> {
  const config = readSettings(command, host.env);
  const targets = await readTargets(args, config, print, options.exclude);
  // A module may be pulled from a mirror, but its precompiled code is always pushed to the upstream
  // registry.
  const direct = { ...config, registryMirrors: new Map<string, string>() };
  const publisher = openPublisher(direct, host, print);
  const parts = { config, host, publisher, print };
  const isQuiet = !options.check && args.length === 1 && !targets[0]?.usedAt;
  let precompiler: Precompiler | null = null;
  let worst: ExitCode = 0;
  try {
    const keyFile = options.check ? undefined : options.compiledCodeKey;
    if (keyFile !== undefined)
      precompiler = await openPrecompiler(keyFile, options.cpu, parts);
    const cpus = precompiler?.cpus ?? chooseCpus(options.cpu, config);
    const keys = precompiler
      ? [precompiler.key]
      : await readKeys(options, config);
    const job = { ...parts, cpus, keys, precompiler };
    for (const target of targets) {
      const { exitCode, status } = await compileTarget(target, job);
      if (!isQuiet) process.stdout.write(`${target.ref.text}: ${status}\n`);
      if (exitCode > worst) worst = exitCode;
    }
    return worst;
  } finally {
    await precompiler?.close();
    await publisher.close();
  }
}

async function readKeys(
  { check, compiledCodeKey: file }: Options,
  config: Settings,
): Promise<readonly CodeKey[]> {
  const publicKeys = codeKeysFile(config);
  if (check && publicKeys !== null) return await readCodeKeys(publicKeys);
  if (file !== undefined)
    return [
      codeKeyOf(await readSigningKey({ flag: "--compiled-code-key", file })),
    ];
  const flags = check
    ? "--compiled-code-public-key or --compiled-code-key"
    : "--compiled-code-key";
  throw new ConfigError(
    "flag-invalid",
    `${flags} is required: servers run only signed precompiled code`,
  );
}

interface Result {
  readonly status: string;
  readonly exitCode: ExitCode;
}

/** Never rejects. */
async function compileTarget(
  { usedAt, ref }: Target,
  job: Job,
): Promise<Result> {
  try {
    const subject = await subjectWithoutPull(ref, job);
    const result = subject && (await check(ref, subject, job));
    if (result && (result.exitCode === 0 || job.precompiler === null))
      return result;
    return await withFetchedModule(ref, job, (module) =>
      compileFetched(ref, module, job),
    );
  } catch (thrown) {
    job.print(`${usedAt === null ? "" : `${usedAt}: `}${failureText(thrown)}`);
    return { status: "failed", exitCode: exitCodeOf(thrown) };
  }
}

/**
 * Returns null if the module must be pulled to identify it: a mirror may resolve the tag
 * differently, or the module is in a tar layer.
 */
async function subjectWithoutPull(
  ref: OciReference,
  { config, publisher }: Job,
): Promise<CodeSubject | null> {
  if (ref.digest === null) return null;
  const { digest, layers, mediaType, sizeBytes } = await publisher.inspect(
    ref,
    config.maxModuleBytes,
    unboundedScope(),
  );
  const module = layers.find(({ role }) => role === "module")?.digest;
  return module === undefined ? null : { digest, mediaType, sizeBytes, module };
}

async function check(
  ref: OciReference,
  subject: CodeSubject,
  { precompiler, cpus, keys, publisher, print }: Job,
): Promise<Result & { readonly missing: readonly CpuTarget[] }> {
  const missing = await publisher.missingCode(
    ref,
    subject,
    cpus,
    keys,
    unboundedScope(),
  );
  const names = missing.map(({ cpu }) => cpu).join(", ");
  if (missing.length > 0)
    return { missing, status: `missing for ${names}`, exitCode: 1 };
  if (precompiler !== null) print("precompiled code already exists");
  return { missing, status: "up to date", exitCode: 0 };
}

async function compileFetched(
  ref: OciReference,
  { file, imageDigest: digest, manifest }: FetchedModule,
  job: Job,
): Promise<Result> {
  const { precompiler } = job;
  // Look up the module by digest, because the tag may resolve differently in the registry and its
  // mirror, or may have moved since the pull.
  const subject = await subjectAt(
    { ...ref, tag: null, digest },
    file.digest,
    job,
  );
  const { missing, ...result } = await check(ref, subject, job);
  if (missing.length === 0 || precompiler === null) return result;
  const maySnapshot = manifest?.manifest.snapshot ?? true;
  await withTemporaryDir(async (directory) => {
    const compiled = await precompiler.compile(
      file,
      missing,
      directory,
      maySnapshot,
    );
    await precompiler.publish(ref, subject, compiled);
  });
  return { status: "published", exitCode: 0 };
}
