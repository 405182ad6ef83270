import {
  type Admission,
  ANY_CREDENTIAL,
  type CompositeResource,
  type Grants,
  isTenantStep,
} from "../admission/index.js";
import type { Denial } from "../common/denials.js";
import { escaped } from "../common/errors.js";
import type { Logger, ModuleFile, ModuleSource } from "../common/ports.js";
import { createLogOnce } from "../util/log-once.js";
import { credentialNames, withheldNames } from "./request/credentials.js";
import { type AdmittedStep, stepId } from "./request/input-cache.js";
import type { ScannedRequest } from "./request/request.js";

/** One call of a pipeline step. */
interface Call {
  readonly step: AdmittedStep;
  readonly request: ScannedRequest;
  readonly xr: CompositeResource;
  readonly logger: Logger;
}

/** Warnings about a step's configuration. Each is logged once per step. */
export interface StepWarnings {
  /** Warns about a `module.from` step whose policies leave some response fields unrestricted. */
  warnIfUnrestricted(call: Call): Promise<void>;
  /**
   * Warns about the credentials of a `module.from` step that the module does not receive. Any other
   * step is refused for them.
   */
  warnIfCredentialsWithheld(
    call: Call,
    source: ModuleSource,
    grants: Grants,
    module: string,
  ): void;
  /** Warns about a denial that did not fail the call, once for each module and feature. */
  warnOfDenial(
    call: Call,
    denial: Denial,
    module: Pick<ModuleFile, "description" | "digest">,
  ): void;
}

const MAX_LOGGED_NAMES = 10;

export function createStepWarnings(
  admission: Pick<Admission, "unrestrictedExposures">,
): StepWarnings {
  const checked = createLogOnce();
  const withheld = createLogOnce();
  const denied = createLogOnce();
  return {
    async warnIfUnrestricted({ step, xr, logger }) {
      const { module } = step.input;
      if (module.kind !== "from" || !checked.shouldLog(stepId(step.input)))
        return;
      const unrestricted = await admission.unrestrictedExposures(
        step.input,
        xr,
      );
      if (unrestricted.length === 0) return;
      logger.warn(
        { from: module.pathText, unrestricted },
        "the composite resource chooses the module, and no policy restricts part of its response",
      );
    },

    warnIfCredentialsWithheld(
      { step, request, logger },
      source,
      grants,
      module,
    ) {
      if (request.credentials.length === 0 || !isTenantStep(step.input)) return;
      const names = withheldNames(
        credentialNames(request),
        grants.carried,
        source,
      );
      if (names.length === 0) return;
      // Sorted, because Crossplane serializes maps in random order.
      const key = JSON.stringify([stepId(step.input), names.toSorted()]);
      if (!withheld.shouldLog(key)) return;
      const credentials = names
        .slice(0, MAX_LOGGED_NAMES)
        .map((name) => escaped(name));
      logger.warn(
        { module, credentials },
        grants.credentials.includes(ANY_CREDENTIAL)
          ? "step credentials are withheld, because a policy or the signed module manifest does not permit them"
          : "step credentials are withheld, because no module manifest requires them",
      );
    },

    warnOfDenial(
      { step, logger },
      { feature, reason },
      { description, digest },
    ) {
      const key = JSON.stringify([stepId(step.input), digest, feature]);
      if (!denied.shouldLog(key)) return;
      logger.warn(
        {
          module: description,
          digest,
          feature,
          detail: `the module returned a response, although ${reason}`,
        },
        "the module succeeded after a sandbox denial",
      );
    },
  };
}
