/** Calls the function as Crossplane does: all XRs of a kind share 100 workers. */
import { setTimeout as delay } from "node:timers/promises";

import pLimit from "p-limit";

import { connectFunction } from "../../test/support/harness/client.js";
import { realisticStates } from "../realistic-state.js";
import { runFunctionRequest, smallState } from "../request.js";
import { fatalIn } from "../response.js";

const WORKERS = 100;
/**
 * Crossplane's first retry delay. Later retries back off, which a tenant avoids by editing the XR.
 */
const RETRY_MS = 1_000;
const { observed, desired } = realisticStates(5);

/** An XR and its module. */
export interface Xr {
  /** Null for a platform step, whose module is named in the Composition. */
  readonly tenant: string | null;
  readonly ref: string;
  /**
   * By default, the step sets limits of 5 s and 128Mi. With false, it uses the server's maximums.
   */
  readonly hasLimits?: boolean | undefined;
}

export interface Controller {
  /** Waits for a worker, calls the function, and resolves to the fatal result or null. */
  reconcile(xr: Xr): Promise<string | null>;
  /** Reconciles until {@link close}. `next` is called after each success. */
  keepReconciling(next: () => Xr): void;
  close(): void;
}

export function startController(address: string, registry: string): Controller {
  const client = connectFunction(address);
  const workers = pLimit(WORKERS);
  let isClosed = false;

  async function reconcile({ hasLimits = true, ref, tenant }: Xr) {
    const request = runFunctionRequest({
      modulePath: "",
      ...(hasLimits ? { timeout: "5s", memory: "128Mi" } : { timeout: "30s" }),
      module:
        tenant === null
          ? { type: "OCI", oci: { ref } }
          : { type: "OCI", from: "spec.hook" },
      compositionPolicy: `permit (principal, action == Action::"pullModule", resource in Repository::"${registry}/hooks");`,
      observed: Buffer.concat([
        observed,
        smallState({ hook: { ref } }, { namespace: tenant ?? "platform" }),
      ]),
      desired,
    });
    return fatalIn(await workers(() => client.call(request)));
  }

  async function loop(next: () => Xr): Promise<void> {
    for (let xr = next(); !isClosed;) {
      if ((await reconcile(xr).catch(String)) === null) xr = next();
      else await delay(RETRY_MS);
    }
  }

  return {
    reconcile,
    keepReconciling: (next) => void loop(next),
    close() {
      isClosed = true;
      workers.clearQueue();
      client.close();
    },
  };
}
