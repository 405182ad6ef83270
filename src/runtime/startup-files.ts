/**
 * CA bundles and the artifact key are read only once. A change is reported as a failed reload,
 * because the server then differs from a new one until it restarts.
 */
import { createHash } from "node:crypto";

import { errorText } from "../common/errors.js";
import type { Logger, TrustFile } from "../common/ports.js";
import type { Environment } from "../config/config.js";
import { certificatesIn, readPem } from "../util/formats/pem.js";
import {
  configuredCaPaths,
  readConfiguredCas,
  withoutWhitespace,
} from "../util/trusted-cas.js";
import { loadAndWatch, type WatchedValue } from "../util/watched-file.js";
import type { Profile, Watcher } from "./profiles.js";
import { readArtifactKey, readCa, type Settings } from "./settings.js";

/** An update of a CA directory changes hundreds of files, and each reload reads all of them. */
const DEBOUNCE_MS = 250;

interface StartupFiles {
  readonly name: TrustFile;
  readonly paths: readonly string[];
  /** Returns what the files make the server trust. Throws if they are invalid. */
  readonly read: () => string | Uint8Array;
}

/** @throws ConfigError flag-invalid */
export async function watchStartupFiles(
  settings: Settings,
  env: Environment,
  watcher: Watcher,
  { logger, metrics }: Profile,
): Promise<WatchedValue<string>[]> {
  const watched: WatchedValue<string>[] = [];
  for (const files of startupFiles(settings, env)) {
    if (files.paths.length === 0) continue;
    const onReload = (result: "ok" | "error"): void =>
      metrics.trustReloaded(files.name, result);
    watched.push(await reportChanges(files, watcher, onReload, logger));
  }
  return watched;
}

function startupFiles(settings: Settings, env: Environment): StartupFiles[] {
  const { artifactKeyFile, egressCaFile, registryCas } = settings;
  return [
    caFiles(
      "registry-ca",
      registryCas.map(({ file }) => file),
    ),
    caFiles("egress-ca", egressCaFile === null ? [] : [egressCaFile]),
    {
      name: "system-ca",
      paths: configuredCaPaths(env),
      read: () => normalized(readConfiguredCas(env)),
    },
    {
      name: "artifact-key",
      paths: artifactKeyFile === null ? [] : [artifactKeyFile],
      read: () => readArtifactKey(settings) ?? "",
    },
  ];
}

function caFiles(name: TrustFile, paths: readonly string[]): StartupFiles {
  const readOne = (file: string): string =>
    normalized(readCa(file, `--${name}`));
  return { name, paths, read: () => paths.map(readOne).join("\n") };
}

/** The comments, layout and order of a bundle do not affect what it trusts. */
function normalized(bundle: string): string {
  const certificates = certificatesIn(readPem(bundle)).map(withoutWhitespace);
  return [...new Set(certificates)].sort().join();
}

function reportChanges(
  { name, paths, read }: StartupFiles,
  { watchFile }: Watcher,
  onReload: (result: "ok" | "error") => void,
  logger: Logger,
): Promise<WatchedValue<string>> {
  let debounce: NodeJS.Timeout | undefined;
  return loadAndWatch({
    files: paths,
    watch: (file, reload) =>
      watchFile(file, () => {
        clearTimeout(debounce);
        debounce = setTimeout(reload, DEBOUNCE_MS).unref();
      }),
    onReload,
    read: () =>
      Promise.resolve(createHash("sha256").update(read()).digest("hex")),
    isSame: (next, last) => next === last,
    onNext(next, last) {
      if (next !== last) throw new Error("it has changed: restart the server");
    },
    onFailure(thrown) {
      logger.error(
        { file: name, reason: errorText(thrown) },
        "cannot reload a file that is read only at startup",
      );
    },
  });
}
