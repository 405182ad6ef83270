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
      if (!(await composesConfigMap(stage, "world"))) return false;
      const cold = formatMs(await stage.server.latencyMs());
      printOutput(
        `The cold call took ${cold} in the server, which pulled and compiled the module.`,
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

/**
 * Sends the server the request that Crossplane would send for one XR. Prints the composed ConfigMaps,
 * or all of the output if there is none.
 */
async function call(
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
  const result = await call(stage, xrName);
  return result.exitCode === 0 && configMapsOf(result).length > 0;
}

async function isRefused(
  stage: Stage,
  xrName: string,
  reason: RegExp,
): Promise<boolean> {
  const { exitCode, stderr } = await call(stage, xrName);
  return exitCode === 1 && reason.test(stderr);
}

function configMapsOf({ stdout }: Result): Rendered[] {
  return parseAllDocuments(stdout)
    .map((document) => document.toJS() as Rendered)
    .filter(({ kind }) => kind === "ConfigMap");
}

function formatMs(ms: number): string {
  return ms < 1000 ? `${ms.toFixed(1)} ms` : `${(ms / 1000).toFixed(1)} s`;
}
