/**
 * Reports which statements of src/ the tests run, in their own process or in a program that they start:
 *
 *   npm run coverage -- [<argument of vitest run>]...
 */
import { spawn } from "node:child_process";
import {
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import type { Profiler } from "node:inspector";
import { createRequire } from "node:module";
import { join, relative } from "node:path";
import { setTimeout } from "node:timers/promises";
import { fileURLToPath, pathToFileURL } from "node:url";

import convert from "ast-v8-to-istanbul";
import { parseAstAsync } from "vitest/node";

import { root } from "../test/support/committed-files.js";

interface ProcessCoverage {
  readonly result: Profiler.ScriptCoverage[];
}

/** The part of Istanbul's format that this script reads. */
interface FileCoverage {
  readonly path: string;
  readonly statementMap: Record<
    string,
    { start: { line: number; column: number } }
  >;
  readonly s: Record<string, number>;
}

interface Statement {
  /** `<file>:<line>:<column>` */
  readonly location: string;
  readonly hasRun: boolean;
}

// This package has no types.
const require = createRequire(import.meta.url);
const { mergeProcessCovs } = require("@bcoe/v8-coverage") as {
  mergeProcessCovs: (all: ProcessCoverage[]) => ProcessCoverage;
};

const OUTPUT = join(root, "build/coverage");
const PROGRAMS = join(OUTPUT, "programs");
const DIST = pathToFileURL(join(root, "dist/")).href;

rmSync(OUTPUT, { recursive: true, force: true });
mkdirSync(PROGRAMS, { recursive: true });
const inPrograms = await coveredLocations(await runTests());
const inTests = statementsOf(
  readJson(join(OUTPUT, "tests/coverage-final.json")),
);
report(
  inTests.map(({ location, hasRun }) => ({
    location,
    hasRun: hasRun || inPrograms.has(location),
  })),
);

/** Returns the coverage of the programs. Each writes megabytes, so they are merged during the run. */
async function runTests(): Promise<ProcessCoverage> {
  const args = [
    "node_modules/vitest/vitest.mjs",
    "run",
    "--coverage.enabled=true",
    ...process.argv.slice(2),
  ];
  const vitest = spawn(process.execPath, args, {
    cwd: root,
    env: { ...process.env, PROGRAM_COVERAGE: PROGRAMS },
    stdio: "inherit",
  });
  let merged: ProcessCoverage = { result: [] };
  while (vitest.exitCode === null && vitest.signalCode === null) {
    await setTimeout(5_000);
    const finished = readdirSync(PROGRAMS).flatMap(takeCoverage);
    if (finished.length > 0) merged = mergeProcessCovs([merged, ...finished]);
  }
  process.exitCode = vitest.exitCode ?? 1;
  return merged;
}

/** Returns nothing while the file is incomplete. */
function takeCoverage(name: string): ProcessCoverage[] {
  const file = join(PROGRAMS, name);
  try {
    const { result } = readJson(file) as ProcessCoverage;
    rmSync(file);
    return [
      {
        result: result.filter(
          ({ url }) => url.startsWith(DIST) && !url.startsWith(`${DIST}init/`),
        ),
      },
    ];
  } catch (thrown) {
    if (thrown instanceof SyntaxError) return [];
    throw thrown;
  }
}

/** Maps the coverage of the bundles to their sources. */
async function coveredLocations({
  result,
}: ProcessCoverage): Promise<Set<string>> {
  const covered = new Set<string>();
  for (const coverage of result) {
    const code = readFileSync(fileURLToPath(coverage.url), "utf8");
    const files: unknown = await convert({
      // eslint-disable-next-line @typescript-eslint/no-deprecated -- Vitest exports no other parser
      ast: parseAstAsync(code),
      code,
      coverage,
      wrapperLength: 0,
    });
    for (const { location, hasRun } of statementsOf(files))
      if (hasRun) covered.add(location);
  }
  return covered;
}

function statementsOf(files: unknown): Statement[] {
  return Object.values(files as Record<string, FileCoverage>).flatMap(
    ({ path, statementMap, s }) =>
      Object.entries(statementMap).map(([id, { start }]) => ({
        location: `${relative(root, path)}:${start.line}:${start.column + 1}`,
        hasRun: (s[id] ?? 0) > 0,
      })),
  );
}

function report(statements: readonly Statement[]): void {
  const folders = Map.groupBy(statements, ({ location }) =>
    location.split(/[/:]/u, 2).join("/"),
  );
  for (const [name, all] of [...folders, ["total", statements] as const]) {
    const covered = all.filter(({ hasRun }) => hasRun).length;
    const percent = ((100 * covered) / all.length).toFixed(1);
    console.log(
      `${name.padEnd(16)}${percent.padStart(5)}%  ${covered} of ${all.length} statements`,
    );
  }
  const file = join(OUTPUT, "uncovered.txt");
  const uncovered = statements.filter(({ hasRun }) => !hasRun);
  writeFileSync(
    file,
    uncovered.map(({ location }) => `${location}\n`).join(""),
  );
  console.log(`${relative(root, file)} lists the others`);
}

function readJson(file: string): unknown {
  return JSON.parse(readFileSync(file, "utf8"));
}
