/** What a switch does that a passing comparison does not show. `module compare` and `module push` both print it. */
import type { ModuleManifest } from "../../../admission/index.js";
import { escaped, listed, quoted } from "../../../common/errors.js";
import { looksSecret } from "../../common/likely-secrets.js";
import type { Pair } from "../../common/options.js";
import { receivesCredential } from "./grant-rules.js";
import { literalVariables } from "./switched-input.js";

export interface SwitchedStep {
  /** Identifies the step in messages. */
  readonly where: string;
  readonly credentials: ReadonlySet<string>;
  /** The kind and name of its Operation, or null in a Composition. */
  readonly operation: string | null;
}

/** @param env the variables of `--env` */
export function switchWarnings(
  steps: readonly SwitchedStep[],
  manifest: ModuleManifest | null,
  env: readonly Pair[],
): string[] {
  const warnings: string[] = [];
  for (const step of steps) {
    const { operation, where } = step;
    if (operation !== null)
      warnings.push(
        `${where}: --replace also switches ${operation}, and no comparison of XRs covers it: preview it with render, or skip its file with --exclude`,
      );
    const problem = withheldProblem(step, manifest);
    if (problem !== null) warnings.push(problem);
  }
  for (const [name] of literalVariables(env, manifest).filter(looksSecret))
    warnings.push(
      `--env ${escaped(name)} looks like a secret, and --replace writes it to the Composition as plain text: declare a secret in requires.env of wasmfn.yaml instead (see docs/migration.md#secrets-and-http-apis)`,
    );
  return warnings;
}

/** Returns why the runtime would refuse the switched step for its credentials, or null. */
export function withheldProblem(
  { credentials, where }: SwitchedStep,
  manifest: ModuleManifest | null,
): string | null {
  const withheld = [...credentials]
    .filter((name) => !receivesCredential(manifest, name))
    .map((name) => quoted(name));
  if (withheld.length === 0) return null;
  return `${where}: the runtime would refuse the step, because the module does not require its ${withheld.length === 1 ? "credential" : "credentials"} ${listed(withheld, 20)}: list each that the function reads in requires.credentials of wasmfn.yaml and build again, and remove the others from the step`;
}
