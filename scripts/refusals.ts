/**
 * Disables each refusal in turn, and reports those that no test catches:
 *
 *   npm run refusals -- [--slow] [<folder, file or file:line in src>]...
 *
 * It works on a copy of the clone. A first run of the tests records which files reach each refusal,
 * because no other file can catch it.
 */
import { execFileSync, spawnSync } from "node:child_process";
import {
  appendFileSync,
  cpSync,
  mkdtempSync,
  readFileSync,
  realpathSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join, relative } from "node:path";
import { parseArgs } from "node:util";

import {
  createVitest,
  type TestModule,
  type TestSpecification,
  type Vitest,
} from "vitest/node";

import {
  committedFiles,
  root,
  textOf,
} from "../test/support/committed-files.js";
import { findRefusals, type Refusal, withSwitches } from "./lib/refusals.js";

const FOLDERS = ["src/admission", "src/egress", "src/function", "src/loader"];
/** Without its refusal, a test may wait or loop forever. */
const HANG_MS = 60_000;

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: { slow: { type: "boolean" } },
});
const selected = positionals.length === 0 ? FOLDERS : positionals;
const refusals = committedFiles()
  .filter((file) => /^src\/.*\.ts$/u.test(file))
  .flatMap((file) => findRefusals(file, textOf(file)))
  .filter(({ id }) =>
    selected.some((path) =>
      path.includes(":") ? id === path : id.startsWith(path),
    ),
  );
if (refusals.length === 0) {
  console.error(
    `no refusals in ${selected.join(", ")}: expected a path such as src/loader`,
  );
  process.exit(2);
}

const copy = realpathSync(mkdtempSync(join(tmpdir(), "refusals-")));
process.on("exit", () => rmSync(copy, { recursive: true }));
// Files, not variables, because the programs that tests start have their own environment.
const DISABLED = join(copy, "disabled");
const REACHED = join(copy, "reached");

createCopy();
// With one worker, each line of REACHED belongs to the test file that was named last.
process.env["VITEST_MAX_WORKERS"] = "1";
const runner = await createVitest({
  project: [
    "unit",
    "unit-alone",
    "integration-smoke",
    ...(values.slow ? ["unit-slow"] : []),
  ],
  watch: false,
  reporters: [{}],
});
await runner.standalone();
const reaching = await recordReached(runner);
let caught = 0;
for (const refusal of refusals) {
  const verdict = await verdictFor(runner, refusal, reaching(refusal));
  if (verdict.startsWith("caught")) caught++;
  console.log(`${refusal.id} ${verdict}`);
}
console.log(`${caught} of ${refusals.length} refusals caught`);
await runner.close();
process.exit(caught === refusals.length ? 0 : 1);

function createCopy(): void {
  process.chdir(copy);
  for (const file of [...committedFiles(), "build/native"])
    cpSync(join(root, file), file, { recursive: true });
  for (const name of [".git", "node_modules"])
    symlinkSync(join(root, name), name);
  const switchModule = join(copy, "src/switch.js");
  writeFileSync(DISABLED, "");
  writeFileSync(
    switchModule,
    `const fs = process.getBuiltinModule("node:fs");
    const disabled = fs.readFileSync(${JSON.stringify(DISABLED)}, "utf8");
    export function record(line) {
      try {
        if (disabled === "") fs.appendFileSync(${JSON.stringify(REACHED)}, line + "\\n");
      } catch {
        // Some tests limit the size of files.
      }
    }
    export function isEnabled(id) {
      record(id);
      return id !== disabled;
    }`,
  );
  appendFileSync(
    "test/support/harness/setup.ts",
    `import { expect } from "vitest";
    import { record } from "../../../src/switch.js";
    record(expect.getState().testPath);`,
  );
  for (const file of new Set(
    refusals.map(({ id }) => id.replace(/:\d+$/u, "")),
  )) {
    const own = refusals.filter(({ id }) => id.startsWith(`${file}:`));
    writeFileSync(file, withSwitches(textOf(file), own, switchModule));
  }
  execFileSync(process.execPath, ["scripts/bundle.mjs"]);
}

/** Runs the tests of the refusals' top-level folders. The result lists the fastest file first. */
async function recordReached(
  vitest: Vitest,
): Promise<(refusal: Refusal) => TestModule[]> {
  const folders = new Set(
    refusals.map(({ id }) => id.replace(/^src(\/[^/]+\/).*/u, "test$1")),
  );
  const files = await vitest.globTestSpecifications([...folders]);
  const { testModules } = await vitest.runTestSpecifications(files);
  const reached = new Set<string>();
  let testFile = "";
  for (const line of readFileSync(REACHED, "utf8").split("\n"))
    if (line.startsWith(copy)) testFile = line;
    else reached.add(`${testFile} ${line}`);
  const passing = testModules
    .filter((module) => module.state() === "passed")
    .sort((a, b) => a.diagnostic().duration - b.diagnostic().duration);
  for (const { moduleId } of files)
    if (!passing.some((module) => module.moduleId === moduleId))
      console.error(
        `ignoring ${relative(copy, moduleId)}, which did not pass with every refusal enabled`,
      );
  return ({ id }) =>
    passing.filter(({ moduleId }) => reached.has(`${moduleId} ${id}`));
}

async function verdictFor(
  vitest: Vitest,
  { condition, id }: Refusal,
  modules: readonly TestModule[],
): Promise<string> {
  writeFileSync(DISABLED, id);
  let verdict = modules.length === 0 ? "not reached" : "survived";
  for (const module of modules) {
    const file = module.project.createSpecification(module.moduleId);
    const outcome = await run(
      vitest,
      file,
      HANG_MS + 5 * module.diagnostic().duration,
    );
    if (outcome === "failed") return `caught by ${module.relativeModuleId}`;
    // A busy machine can cause this too, so it does not count as caught.
    if (outcome !== "passed")
      verdict = `inconclusive, because ${module.relativeModuleId} did not finish`;
  }
  return `${verdict}: ${condition}`;
}

async function run(
  vitest: Vitest,
  file: TestSpecification,
  timeoutMs: number,
): Promise<string | undefined> {
  file.project.config.bail = 1;
  vitest.state.filesMap.clear();
  const killWorker = () =>
    spawnSync("pkill", ["-KILL", "-P", String(process.pid), "-f", "forks.js"]);
  const timer = setTimeout(killWorker, timeoutMs);
  await vitest.runTestSpecifications([file]);
  clearTimeout(timer);
  return file.testModule?.state();
}
