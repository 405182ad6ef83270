import {
  type Admission,
  type AdmittedInput,
  checkAbi,
  checkStepEnv,
  type ChosenSource,
  type CompositeResource,
  type EnvBinding,
  type Grants,
  type ModuleManifest,
  NO_GRANTS,
} from "../admission/index.js";
import { demandOf } from "../common/demand.js";
import type { EnvVariable, Logger, RequestScope } from "../common/ports.js";
import type { Engine, ModuleLease } from "../engine/index.js";
import type { ResolvedModule } from "../loader/index.js";
import { credentialNames } from "./request/credentials.js";
import { resolveEnv, requireCredentials } from "./request/env.js";
import type { ScannedRequest } from "./request/request.js";
import { refuseWithheldCredentials } from "./withheld-credentials.js";

export type ChosenModule = Extract<ChosenSource, { kind: "module" }>;

/**
 * The inputs for preparing one call's module, and callbacks that let the caller report progress.
 */
export interface Preparation {
  readonly chosen: ChosenModule;
  readonly input: AdmittedInput;
  readonly xr: CompositeResource;
  readonly request: ScannedRequest;
  readonly scope: RequestScope;
  readonly logger: Logger;
  readonly onManifest?: (manifest: ModuleManifest | null) => void;
  /**
   * Validates the runtime version and the step's config against the manifest.
   * @returns warnings for the response
   */
  readonly checkCompatibility: (manifest: ModuleManifest) => readonly string[];
  /** Called before the request's credentials are checked. */
  readonly onGranted?: (manifest: ModuleManifest) => Promise<void>;
  /**
   * Called after the grant and credential checks, just before the module is loaded, which may take
   * minutes.
   */
  readonly onLoad: (grants: Grants) => void;
  /**
   * Set when validating without a cluster, where Secret values are unknown. A compatibility error
   * and a refused grant are then thrown together, as an AggregateError.
   */
  readonly offline?: {
    /** The names of the step's credentials; null = unknown. */
    readonly credentials: ReadonlySet<string> | null;
  };
}

/** A module that is ready to run. The caller releases the lease. */
export interface PreparedModule {
  readonly lease: ModuleLease;
  readonly grants: Grants;
  /** The variables that were granted from credentials. */
  readonly env: readonly EnvVariable[];
  readonly manifest: ModuleManifest | null;
  readonly warnings: readonly string[];
}

/**
 * Prepares a resolved module, for the server and for `validate`: manifest, compatibility, grants,
 * credentials, environment, load, ABI.
 * @throws AdmissionError, LoaderError, EngineError, FunctionError
 */
export async function prepareModule(
  found: ResolvedModule,
  step: Preparation,
  { admission, engine }: { admission: Admission; engine: Pick<Engine, "load"> },
): Promise<PreparedModule> {
  const { chosen, input, logger, offline, request, scope, xr } = step;
  const { description: module } = found.module;
  const delivered = await found.readModuleManifest(scope);
  const { tenant } = demandOf(scope);
  const manifest =
    delivered && admission.readModuleManifest(delivered, module, tenant);
  step.onManifest?.(manifest);

  const names = [
    ...(offline?.credentials ?? new Set(credentialNames(request))),
  ].filter((name) => name !== input.replacedPullCredential);
  const stepCredentials = () => names;
  let warnings: readonly string[] = [];
  let grants = NO_GRANTS;
  if (manifest !== null) {
    const errors: unknown[] = [];
    const fail = (thrown: unknown): void => {
      if (offline === undefined) throw thrown;
      errors.push(thrown);
    };
    try {
      warnings = step.checkCompatibility(manifest);
    } catch (thrown) {
      fail(thrown);
    }
    try {
      checkStepEnv(input.env ?? [], manifest, module);
      const { source, policy: compositionPolicy } = chosen;
      grants = await admission.grant(
        { source, manifest, module, compositionPolicy, xr, stepCredentials },
        logger,
        scope,
      );
    } catch (thrown) {
      fail(thrown);
    }
    if (errors.length > 0) throw new AggregateError(errors);
    await step.onGranted?.(manifest);
  }

  let env: readonly EnvVariable[] = [];
  const declared = offline?.credentials;
  if (declared !== null) {
    requireCredentials(request, grants.credentials, module);
    // Offline, only a missing credential can be detected, not a missing key.
    const isRead = ({ credential }: EnvBinding) => !declared?.has(credential);
    env = resolveEnv(request, grants.env, module, isRead);
  }
  refuseWithheldCredentials({
    names,
    input,
    source: chosen.source,
    module,
    hasManifest: manifest !== null,
    grants,
  });

  step.onLoad(grants);
  const maySnapshot = manifest?.snapshot ?? true;
  const lease = await engine.load(found.module, scope, maySnapshot);
  try {
    if (manifest !== null) checkAbi(manifest, module, lease.abi);
  } catch (thrown) {
    lease.release();
    throw thrown;
  }
  return { lease, grants, env, manifest, warnings };
}
