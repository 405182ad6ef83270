/** Reports what a run costs, and what would make it slower in a server. */
import type { EnvVariable, RunUsage } from "../../../common/ports.js";
import type { Engine, ModuleLease } from "../../../engine/index.js";
import type { Print } from "../../common/exit-code.js";
import { escapeForTerminal } from "../../common/guest-log.js";
import { unboundedScope } from "../../common/scope.js";
import { usageText } from "../shared/usage-text.js";

export interface NotingEngine extends Pick<Engine, "load" | "run"> {
  /** Why a server would discard this warm-up request of the module that ran last, or null. */
  whyNoWarmUp(request: Uint8Array): Promise<string | null>;
}

/** Prints each run's usage, and once per module why a server would run it without a snapshot. */
export function withRunNotes(engine: Engine, print: Print): NotingEngine {
  const checked = new Set<string>();
  let loadAgain: (() => Promise<ModuleLease>) | undefined;
  let stepEnv: readonly EnvVariable[] = [];
  return {
    load(module, scope, maySnapshot) {
      loadAgain = () => engine.load(module, unboundedScope(), maySnapshot);
      return engine.load(module, scope, maySnapshot);
    },
    async run(lease, request, scope) {
      stepEnv = request.stepEnv ?? [];
      const onUsage = (usage: RunUsage) =>
        print(`used: ${usageText(usage, request.limits)}`);
      const response = await engine.run(lease, { ...request, onUsage }, scope);
      if (checked.has(lease.digest)) return response;
      checked.add(lease.digest);
      const reason = await engine.whyNoSnapshot(lease, request);
      if (reason !== null)
        print(
          `no snapshot, so a server would start the Go runtime on every call: ${escapeForTerminal(reason)}`,
        );
      return response;
    },
    async whyNoWarmUp(request) {
      if (loadAgain === undefined) return null;
      const lease = await loadAgain();
      return await engine
        .whyNoWarmUp(lease, stepEnv, request)
        .finally(() => lease.release());
    },
  };
}
