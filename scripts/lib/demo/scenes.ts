/** The demo's scenes. Each makes gRPC calls to the server, and checks their results. */
import { parseAllDocuments } from "yaml";

import type { Server } from "./server.js";
import {
  type Environment,
  printOutput,
  type Result,
  type Shell,
} from "./shell.js";

export interface Stage {
  readonly shell: Shell;
  readonly env: Environment;
  readonly server: Server;
  readonly stopRegistry: () => Promise<void>;
}

interface Scene {
  readonly sentence: string;
  /** Resolves to whether the scene gave its expected result. */
  readonly play: (stage: Stage) => Promise<boolean>;
}

export const SCENES: readonly Scene[] = [
  {
    sentence:
      "An XR names a permitted module, which runs and composes a ConfigMap.",
    async play(stage) {
      const { isExpected, retries, elapsedMs } = await call(
        stage,
        "world",
        hasConfigMap,
      );
      if (!isExpected) return false;
      const serverMs = await stage.server.latencyMs();
      printOutput(
        retries === 0
          ? `The cold call took ${formatMs(serverMs)} in the server, which pulled and compiled the module.`
          : `The cold call took ${formatMs(elapsedMs)} with its retries, while the server pulled and compiled the module.`,
      );
      if (!(await composesConfigMap(stage, "world"))) return false;
      const next = formatMs(await stage.server.latencyMs());
      printOutput(`The next call took ${next}.`);
      return true;
    },
  },
  {
    sentence:
      "The composition policy, which the Composition's author sets, refuses a module from another repository.",
    play: (stage) => isRefused(stage, "other-repository", /pullModule/u),
  },
  {
    sentence:
      "The operator policy, which the server's operator sets, refuses the egress that a module's manifest requires.",
    play: (stage) => isRefused(stage, "egress", /operator policy/u),
  },
  {
    sentence:
      "The sandbox stops a module that loops at the timeout, and one that keeps growing at the memory limit.",
    async play(stage) {
      const timedOut = await isRefused(stage, "loop", /ran longer than/u);
      const ranOutOfMemory = await isRefused(
        stage,
        "grow",
        /ran out of memory/u,
      );
      return timedOut && ranOutOfMemory;
    },
  },
  {
    sentence:
      "The registry is stopped, and the first module still runs, from the digest-keyed cache.",
    async play(stage) {
      await stage.stopRegistry();
      return await composesConfigMap(stage, "world");
    },
  },
];

/** The server continues this work after the call's deadline, so a later call gets further. */
const STILL_LOADING = /is still (?:compiling|being fetched)/u;
/**
 * A busy machine can exceed any wall-clock limit: that of the call, of a pull or of a run. So can an
 * edited module, and these retries are therefore limited.
 */
const TIMED_OUT =
  /did not respond within|no response in time|deadline (?:passed|exceeded)|ran longer than|made no progress|is throttled/u;
const MAX_TIMEOUT_RETRIES = 5;
/** The server caches a failed pull for 5 s, and throttles a tenant for up to 10 s after timeouts. */
const RETRY_DELAY_MS = 5_000;

interface Outcome {
  readonly isExpected: boolean;
  readonly retries: number;
  /** For all calls, and the time between them. */
  readonly elapsedMs: number;
}

/** Calls the server for one XR. Like Crossplane, it calls again if the server needs more time. */
async function call(
  stage: Stage,
  xrName: string,
  isExpected: (result: Result) => boolean,
): Promise<Outcome> {
  const startedAtMs = performance.now();
  let timeouts = 0;
  for (let retries = 0; ; retries++) {
    const result = await render(stage, xrName);
    const elapsedMs = performance.now() - startedAtMs;
    if (isExpected(result)) return { isExpected: true, retries, elapsedMs };
    if (STILL_LOADING.test(result.stderr)) {
      printOutput(
        `The demo is waiting for the module, for ${formatMs(elapsedMs)} so far, and calls again as Crossplane would. On a busy machine, a compile can take many minutes.`,
      );
    } else if (
      TIMED_OUT.test(result.stderr) &&
      timeouts < MAX_TIMEOUT_RETRIES
    ) {
      timeouts += 1;
      printOutput(
        `The machine may be busy, so the demo waits and calls again (${timeouts} of ${MAX_TIMEOUT_RETRIES}).`,
      );
      await new Promise((resolve) =>
        setTimeout(resolve, RETRY_DELAY_MS).unref(),
      );
    } else {
      return { isExpected: false, retries, elapsedMs };
    }
  }
}

/**
 * Sends the server the request that Crossplane would send for one XR. Prints the composed ConfigMaps,
 * or all of the output if there is none.
 */
async function render(
  { shell, env, server }: Stage,
  xrName: string,
): Promise<Result> {
  const command = `function-wasm render out/xrs.yaml composition.yaml --target ${server.address} --xr-name ${xrName}`;
  const result = await shell.start(command, env).result;
  const configMaps = configMapsOf(result);
  for (const { metadata, data = {} } of configMaps)
    printOutput(
      `Composed the ConfigMap ${metadata.name}, with the data ${JSON.stringify(data)}`,
    );
  printOutput(
    configMaps.length > 0 ? result.stderr : result.stdout + result.stderr,
  );
  return result;
}

interface Rendered {
  readonly kind: string;
  readonly metadata: { readonly name: string };
  readonly data?: unknown;
}

async function composesConfigMap(
  stage: Stage,
  xrName: string,
): Promise<boolean> {
  return (await call(stage, xrName, hasConfigMap)).isExpected;
}

function hasConfigMap(result: Result): boolean {
  return result.exitCode === 0 && configMapsOf(result).length > 0;
}

async function isRefused(
  stage: Stage,
  xrName: string,
  reason: RegExp,
): Promise<boolean> {
  const hasReason = ({ exitCode, stderr }: Result) =>
    exitCode === 1 && reason.test(stderr);
  return (await call(stage, xrName, hasReason)).isExpected;
}

function configMapsOf({ stdout }: Result): Rendered[] {
  return parseAllDocuments(stdout)
    .map((document) => document.toJS() as Rendered)
    .filter(({ kind }) => kind === "ConfigMap");
}

function formatMs(ms: number): string {
  return ms < 1000 ? `${ms.toFixed(1)} ms` : `${(ms / 1000).toFixed(1)} s`;
}
