import type { Command } from "commander";

import {
  type AppliedBinding,
  createApplied,
  createModuleLocations,
  declaredLocations,
  openRecords,
  type ModuleLocations,
  readKeysFile,
  recordsIn,
  verifyCarrier,
} from "../../admission/signed-manifests/index.js";
import {
  addFlags,
  type Config,
  ConfigError,
  configFrom,
  type Environment,
} from "../../config/config.js";
import { type FlagName } from "../../config/flags.js";
import { escaped } from "../../common/errors.js";
import { createSourceParsers } from "../../loader/reference/index.js";
import { warningText } from "../common/diagnostics.js";
import { jsonLine } from "../common/json-line.js";
import { checkFiles, runCommand } from "./check-files.js";
import type { Format } from "./report.js";

/** The process dependencies of the `manifest` commands. */
export interface HostCommandsHost {
  readonly env: Environment;
}

interface Options {
  readonly output: Format;
}

/** Adds `verify`, which checks the signatures of signed manifests. Sets `process.exitCode`. */
export function addVerify(command: Command, { env }: HostCommandsHost) {
  const names = ["signed-manifest-keys"] as const;
  addFlags(command, { names }).action(
    (locations: string[], { output }: Options) =>
      runCommand("verify", async () => {
        const config = configFrom(command, env);
        const keys = await readKeysFile(keysFileOf(config), printWarnings);
        return await checkFiles("verify", locations, output, (bytes) => {
          const { digest, keyId, manifest } = verifyCarrier(bytes, keys);
          const { binding, generation } = manifest;
          return { verdict: "valid", binding, generation, digest, keyId };
        });
      }),
  );
}

/**
 * Adds `admit`, which accepts or refuses signed manifests as a server would. Sets
 * `process.exitCode`.
 */
export function addAdmit(command: Command, { env }: HostCommandsHost) {
  const names = [
    "signed-manifest-keys",
    "host-coordinate",
    "reserved-alias",
    "signed-manifest-state-dir",
  ] as const;
  addFlags(command, { names }).action(
    (locations: string[], { output }: Options) =>
      runCommand("admit", async () => {
        const config = configFrom(command, env);
        const { reservedAliases, signedManifestStateDir: dir } = config;
        const coordinate = required(config.hostCoordinate, "host-coordinate");
        const keys = await readKeysFile(keysFileOf(config), printWarnings);
        const records = dir === null ? null : await openRecords(dir);
        const applied = createApplied({
          coordinate,
          records,
          reservedAliases,
          writes: true,
        });
        await applied.refresh(keys);
        return await checkFiles("admit", locations, output, async (bytes) => {
          const candidate = verifyCarrier(bytes, keys);
          const { digest, keyId, manifest } = candidate;
          const verdict = await applied.apply(candidate, bytes);
          const { binding, generation } = manifest;
          return { verdict, binding, generation, digest, keyId };
        });
      }),
  );
}

/** Adds `show`, which lists the applied manifests. Sets `process.exitCode`. */
export function addShow(command: Command, { env }: HostCommandsHost) {
  const names = ["signed-manifest-keys", "signed-manifest-state-dir"] as const;
  addFlags(command, { names }).action(({ output }: Options) =>
    runCommand("show", async () => {
      const config = configFrom(command, env);
      const dir = required(
        config.signedManifestStateDir,
        "signed-manifest-state-dir",
      );
      const keys = await readKeysFile(keysFileOf(config), printWarnings);
      const applied = createApplied({
        coordinate: "",
        reservedAliases: [],
        records: recordsIn(dir),
        writes: false,
      });
      await applied.refresh(keys);
      const parsers = createSourceParsers({
        insecureHosts: [],
        registryCas: new Map(),
        tokenServers: new Map(),
      });
      const locations = createModuleLocations(parsers, null);
      const bindings = [...applied.all()].sort((a, b) =>
        a.binding < b.binding ? -1 : 1,
      );
      for (const binding of bindings)
        process.stdout.write(bindingLines(binding, locations, output));
      return 0;
    }),
  );
}

function bindingLines(
  { manifest, ...applied }: AppliedBinding,
  locations: ModuleLocations,
  format: Format,
): string {
  const { binding, digest, generation, keyId, message, state } = applied;
  const alias = manifest?.alias ?? null;
  const sources = declaredLocations(manifest?.endpoints ?? [], locations);
  if (format === "json") {
    const fields = { alias, digest, keyId, sources, message, state };
    return jsonLine({ binding, generation: String(generation), ...fields });
  }
  const details = [
    `generation ${String(generation)}`,
    ...(alias === null ? [] : [`alias ${alias}`]),
    ...(digest === null ? [] : [digest]),
    ...(keyId === null ? [] : [`key ${escaped(keyId)}`]),
  ];
  const reason = message === null ? "" : `: ${message}`;
  const lines = [
    `${binding}: ${state} (${details.join(", ")})${reason}`,
    ...sources.map((source) => `  ${escaped(source, 4096)}`),
  ];
  return lines.map((line) => `${line}\n`).join("");
}

function keysFileOf({ signedManifestKeys }: Config): string {
  return required(signedManifestKeys, "signed-manifest-keys");
}

function required<T>(value: T | null, flag: FlagName): T {
  if (value !== null) return value;
  throw new ConfigError("flag-invalid", `--${flag} is required`);
}

function printWarnings(file: string, warnings: readonly string[]): void {
  for (const warning of warnings)
    process.stderr.write(
      `${warningText(`${escaped(file, 4096)}: ${warning}`)}\n`,
    );
}
