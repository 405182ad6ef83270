import { lastingDemand } from "../../common/demand.js";
import type { Digest, Logger } from "../../common/ports.js";
import { unexpectedFailure } from "./load-failure.js";
import type { LoadJob, LoadStage } from "./load-job.js";
import type { ModuleStore } from "./module-store.js";

/** Background jobs that replace a module's baseline code with optimized code. */
export interface Upgrades {
  /** Runs `optimize` in the background. If it fails, the baseline code stays in use. */
  start(job: LoadJob, optimize: LoadStage): void;
  /** The digest's upgrade, if one is in progress. Resolves to whether it succeeded. */
  pending(digest: Digest): Promise<boolean> | undefined;
}

export function createUpgrades(store: ModuleStore, logger: Logger): Upgrades {
  const pending = new Map<Digest, Promise<boolean>>();

  return {
    start(job, optimize) {
      const { digest, logFields } = job;
      const baselineKey = job.progress.key;
      const progress = { ...job.progress };
      const upgrade = optimize({
        ...job,
        demand: lastingDemand(job.demand),
        progress,
        isUpgrade: true,
      })
        .catch(unexpectedFailure)
        .then((failure) => {
          pending.delete(digest);
          if (failure === null && progress.key !== baselineKey)
            store.dropWhere((_module, key) => key === baselineKey);
          if (failure?.kind !== "unloadable") return failure === null;
          const { reason, detail } = failure;
          logger.warn(
            { ...logFields, digest, reason, detail },
            "optimized compile failed; keeping baseline code",
          );
          return false;
        });
      pending.set(digest, upgrade);
    },
    pending: (digest) => pending.get(digest),
  };
}
