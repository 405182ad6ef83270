/** Loads the compared modules, and checks their warm-up. */
import { readStepEnv } from "../../../../admission/index.js";
import type { EnvVariable } from "../../../../common/ports.js";
import type { Engine, ModuleLease } from "../../../../engine/index.js";
import type { Runtime } from "../../../../runtime/create.js";
import { envFields } from "../../../common/env-option.js";
import type { FoundModule } from "../../../common/find-module.js";
import type { Pair } from "../../../common/options.js";
import { unboundedScope } from "../../../common/scope.js";
import { discardedWarmUpText } from "../../../pipeline/save-request.js";
import { readWarmUpMarker } from "../../inspect/adapter-marker.js";
import { literalVariables } from "../../shared/switched-input.js";
import { isModule, isServer, modulesOf, type Versions } from "../versions.js";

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
  if (!isServer(old) || !isModule(next)) return [];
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
