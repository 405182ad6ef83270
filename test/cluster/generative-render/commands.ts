/** Runs the built `render` and `module run` on an export, and parses what they print. */
import { execFile } from "node:child_process";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import { parseAllDocuments } from "yaml";

import { root } from "../../support/committed-files.js";
import { runOptions } from "../options.js";
import { inWorkspace } from "../workspace.js";
import type { Case } from "./cases.js";
import type { Export } from "./exports.js";
import { definitionFile, KINDS } from "./kinds.js";

export interface Preview {
  command: "render" | "module run";
  code: number;
  stderr: string;
  /** The XR or Operation and the resources that `render` prints. Empty for `module run`. */
  documents: object[];
  /** The messages, without their prefix. */
  warnings: string[];
  /** The entries, without their prefix. */
  plan: string[];
  /** The command reports an error instead of a plan, or instead of an Operation's output. */
  hasFailed: boolean;
}

/**
 * Runs each command that applies to the case.
 * @param label names the directory of the export's files
 * @param existing the objects for `--required-resources`
 */
export async function preview(
  { number, scope, usesCrds }: Case,
  label: string,
  { observed, owner }: Export,
  existing: object[],
): Promise<Preview[]> {
  const dir = inWorkspace("planned", `case-${number}`, label);
  mkdirSync(dir, { recursive: true });
  const save = (name: string, content: object) => {
    writeFileSync(join(dir, name), JSON.stringify(content));
    return join(dir, name);
  };
  const saveList = (name: string, items: object[]) =>
    save(name, { apiVersion: "v1", kind: "List", items });
  const ownerFile = save("owner.yaml", owner);
  const flags = [
    `--required-resources=${saveList("existing.yaml", existing)}`,
    `--required-schemas=${definitionFile(usesCrds ? "core" : "all")}`,
    ...(usesCrds ? [`--crds=${definitionFile("crds.yaml")}`] : []),
  ];
  const { insecureHost } = runOptions();
  const registry = insecureHost ? [`--insecure-registry=${insecureHost}`] : [];
  if (scope === "Operation")
    return [await run("render", [ownerFile, ...registry, ...flags])];

  flags.push(
    `--xrd=${definitionFile(`${KINDS[scope]}-xrd.yaml`)}`,
    `--observed-resources=${saveList("observed.yaml", observed)}`,
  );
  const composition = definitionFile(`${KINDS[scope]}-composition.yaml`);
  const module = inWorkspace("replay-hook", "replay.wasm");
  const renderArgs = [ownerFile, composition, ...registry, ...flags];
  const check = "--fail-on-delete";
  // The check redacts Secrets, so the documents come from a run without it.
  const { documents } = await run("render", renderArgs);
  return [
    { ...(await run("render", [...renderArgs, check])), documents },
    await run("module run", [module, `--xr=${ownerFile}`, ...flags, check]),
  ];
}

function run(command: Preview["command"], args: string[]): Promise<Preview> {
  const argv = ["dist/main.js", ...command.split(" "), ...args];
  const env = { ...process.env, XDG_CACHE_HOME: inWorkspace("cache") };
  const options = { cwd: root, env, maxBuffer: 2 ** 26 };
  return new Promise((resolve, reject) => {
    execFile(process.execPath, argv, options, (error, stdout, stderr) => {
      const code = error ? error.code : 0;
      // A signal must not count as a refusal.
      if (code === 0 || code === 1 || code === 2)
        resolve(parse(command, code, stdout, stderr));
      else reject(new Error(`${command} crashed`, { cause: error }));
    });
  });
}

function parse(
  command: Preview["command"],
  code: number,
  stdout: string,
  stderr: string,
): Preview {
  const linesOf = (type: string) => {
    const prefix = `${command}: ${type}: `;
    return stderr
      .split("\n")
      .filter((line) => line.startsWith(prefix))
      .map((line) => line.slice(prefix.length));
  };
  const plan = linesOf("plan");
  return {
    command,
    code,
    stderr,
    documents:
      command === "render"
        ? parseAllDocuments(stdout).map((one) => one.toJS())
        : [],
    warnings: linesOf("warning"),
    plan: plan.filter((line) => !line.startsWith("Crossplane would ")),
    hasFailed: code !== 0 && plan.length === 0,
  };
}
