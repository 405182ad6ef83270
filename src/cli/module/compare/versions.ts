import {
  ANY_CREDENTIAL,
  readStepEnv,
  requirementsOf,
} from "../../../admission/index.js";
import type { EnvVariable } from "../../../common/ports.js";
import type { Engine, ModuleLease } from "../../../engine/index.js";
import type { Runtime } from "../../../runtime/create.js";
import type { FoundModule } from "../../common/find-module.js";
import { envFields } from "../../common/env-option.js";
import type { Pair } from "../../common/options.js";
import { unboundedScope } from "../../common/scope.js";
import { discardedWarmUpText } from "../../pipeline/save-request.js";
import { readWarmUpMarker } from "../inspect/adapter-marker.js";
import { literalVariables } from "../shared/switched-input.js";
import type { FunctionServer } from "./run/function-server.js";
import type { Both } from "./sides.js";

/** One side of a comparison: a module, or a function's own server. */
export type Version = FoundModule | FunctionServer;

export type Versions = Both<Version>;

export function isServer(version: Version): version is FunctionServer {
  return "target" in version;
}

/** The sides that are modules, the old one first. */
export function modulesOf(versions: Versions): FoundModule[] {
  return [versions.old, versions.new].flatMap((one) =>
    isServer(one) ? [] : [one],
  );
}

/** The first side that is a server, if any. */
export function serverOf(versions: Versions): FunctionServer | undefined {
  return [versions.old, versions.new].find(isServer);
}

const scope = unboundedScope();

/**
 * Loads the modules, and waits for their snapshots.
 * @throws EngineError, LoaderError
 */
export async function compileVersions(
  versions: Versions,
  { engine }: Runtime,
): Promise<void> {
  // Load the new module first, because it is more likely to be refused.
  for (const { found, manifest } of modulesOf(versions).reverse())
    (await engine().load(found.module, scope, manifest?.snapshot)).release();
  await engine().snapshotsSettled();
}

/** Notes that the build or the runtime discards the warm-up request of a module that replaces a server. */
export async function discardedWarmUp(
  { old, new: next }: Versions,
  env: readonly Pair[],
  { engine }: Runtime,
): Promise<string[]> {
  if (!isServer(old) || isServer(next)) return [];
  if ((await warmUpOfBuild(next)) === "discarded")
    return [
      "the module's build discarded its warm-up request, and printed the reason (see docs/typescript.md#warm-up-request)",
    ];
  const reason = await diagnose(next, env, engine(), (lease, stepEnv) =>
    engine().whyNoWarmUp(lease, stepEnv),
  );
  return reason === null ? [] : [discardedWarmUpText(reason)];
}

export async function lacksWarmUp(
  module: FoundModule,
  env: readonly Pair[],
  { engine }: Runtime,
): Promise<boolean> {
  const warmUp = await warmUpOfBuild(module);
  if (warmUp !== null) return warmUp === "none";
  return await diagnose(module, env, engine(), (lease, stepEnv) =>
    engine().lacksWarmUpRequest(lease, stepEnv),
  );
}

async function warmUpOfBuild({ found }: FoundModule): Promise<string | null> {
  const { filePath } = await found.module.locate();
  return await readWarmUpMarker(filePath);
}

async function diagnose<T>(
  { found, manifest }: FoundModule,
  env: readonly Pair[],
  engine: Engine,
  query: (lease: ModuleLease, stepEnv: readonly EnvVariable[]) => Promise<T>,
): Promise<T> {
  const stepEnv = readStepEnv(
    envFields(literalVariables(env, manifest))["env"],
  );
  const lease = await engine.load(found.module, scope, manifest?.snapshot);
  return await query(lease, stepEnv).finally(() => lease.release());
}

/**
 * One note for each capability that only the new module requires, and that the operator must grant.
 */
export function newlyRequired(versions: Versions): string[] {
  const manifestOf = (one: Version) => (isServer(one) ? null : one.manifest);
  const requiredBy = (one: Version) => {
    const manifest = manifestOf(one);
    return manifest === null ? [] : requirementsOf(manifest.requires);
  };
  const before = new Set(
    requiredBy(versions.old).map(({ request }) => JSON.stringify(request)),
  );
  const added = requiredBy(versions.new)
    .filter(({ request }) => !before.has(JSON.stringify(request)))
    .map(({ description }) => description);
  const takesAny = (one: Version) =>
    manifestOf(one)?.requires.credentials.includes(ANY_CREDENTIAL) === true;
  if (takesAny(versions.new) && !takesAny(versions.old))
    added.push('every permitted step credential ("*")');
  return added.map(
    (description) =>
      `only the new module requires ${description}: give --sandbox-policy-file to see whether the operator grants it`,
  );
}
