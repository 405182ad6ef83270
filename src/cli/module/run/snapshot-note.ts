import type { Engine } from "../../../engine/index.js";
import type { Print } from "../../common/exit-code.js";
import { escapeForTerminal } from "../../common/guest-log.js";

/**
 * Wraps an engine to report, once per module, why a server would run the module without a snapshot.
 */
export function withSnapshotNote(
  engine: Engine,
  print: Print,
): Pick<Engine, "load" | "run"> {
  const checked = new Set<string>();
  return {
    load: (...args) => engine.load(...args),
    async run(lease, request, scope) {
      const response = await engine.run(lease, request, scope);
      if (checked.has(lease.digest)) return response;
      checked.add(lease.digest);
      const reason = await engine.whyNoSnapshot(lease, request);
      if (reason !== null)
        print(
          `no snapshot, so a server would start the Go runtime on every call: ${escapeForTerminal(reason)}`,
        );
      return response;
    },
  };
}
