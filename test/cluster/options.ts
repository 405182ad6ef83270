import { readdirSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { resolve } from "node:path";
import { parseArgs } from "node:util";

import { inWorkspace } from "./workspace.js";

export interface Options {
  readonly kubeconfig: string;
  /** A host, optionally followed by a repository prefix. */
  readonly registry: string;
  /** The registry's host if it uses plain HTTP. */
  readonly insecureHost: string | undefined;
  /** A published package to install instead of one built from the clone. */
  readonly packageRef: string | undefined;
  /** The packaged chart of an earlier release, to upgrade from and roll back to. */
  readonly previousChart: string | undefined;
  /** The selected test files, without `.test.ts`. By default, all of them. */
  readonly tests: readonly string[];
  /** The generative test's seed. */
  readonly seed: number;
  /** The generated cases to run. */
  readonly caseNumbers: readonly number[];
  /** The generated responses to compare `render` on. */
  readonly responseNumbers: readonly number[];
}

/** Parses the command line. The cluster and the registry have no defaults. */
export function parseOptions(args: string[], cwd: string): Options {
  const { values, positionals } = parseArgs({
    args,
    allowPositionals: true,
    options: {
      kubeconfig: { type: "string" },
      registry: { type: "string" },
      "insecure-registry": { type: "boolean" },
      package: { type: "string" },
      "previous-chart": { type: "string" },
      seed: { type: "string", default: "1" },
      cases: { type: "string" },
      case: { type: "string", multiple: true },
    },
  });
  const { kubeconfig, registry } = values;
  if (!kubeconfig || !registry)
    throw new Error(
      "--kubeconfig and --registry are required; KUBECONFIG and ~/.kube/config are never used. " +
        "Usage: npm run test:cluster -- --kubeconfig <file> --registry <host[/path]> [--insecure-registry] [--package <reference>] " +
        "[--previous-chart <file>] [--seed <number>] [--cases <count>] [--case <number>]... [<test>...]",
    );
  const file = resolve(cwd, kubeconfig);
  if (!statSync(file, { throwIfNoEntry: false })?.isFile())
    throw new Error(`--kubeconfig: ${file} is not a file`);
  // Registry clients treat any other first segment as a Docker Hub account.
  const host = /^([\w-]+[.:][\w.:-]+)(?:\/[\w.-]+)*$/u.exec(registry)?.[1];
  if (host === undefined)
    throw new Error(
      `--registry: expected host[:port][/path] with a dot or a port in the host, got "${registry}"`,
    );
  const numbers = (defaultCount: string) =>
    values.case?.map((text) => positiveInteger("--case", text)) ??
    Array.from(
      { length: positiveInteger("--cases", values.cases ?? defaultCount) },
      (_, index) => index + 1,
    );
  return {
    kubeconfig: file,
    registry,
    insecureHost: values["insecure-registry"] ? host : undefined,
    packageRef: values.package,
    previousChart:
      values["previous-chart"] && resolve(cwd, values["previous-chart"]),
    tests: positionals.length > 0 ? positionals.map(testName) : allTests(),
    seed: positiveInteger("--seed", values.seed),
    caseNumbers: numbers("40"),
    responseNumbers: numbers("240"),
  };
}

/** Makes the options available to the test files, which run in other processes. */
export function saveOptions(options: Options): void {
  writeFileSync(inWorkspace("options.json"), JSON.stringify(options));
}

/** The options of the current run. */
export function runOptions(): Options {
  return JSON.parse(readFileSync(inWorkspace("options.json"), "utf8"));
}

function allTests(): string[] {
  return readdirSync(import.meta.dirname)
    .filter((file) => file.endsWith(".test.ts"))
    .map((file) => file.replace(".test.ts", ""));
}

function testName(name: string): string {
  const names = allTests();
  if (!names.includes(name))
    throw new Error(
      `unknown test "${name}"; expected one of ${names.join(", ")}`,
    );
  return name;
}

function positiveInteger(option: string, text: string): number {
  if (!/^[1-9]\d{0,14}$/u.test(text))
    throw new Error(`${option}: expected a positive integer, got "${text}"`);
  return Number(text);
}
