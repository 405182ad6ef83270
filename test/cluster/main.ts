/**
 * `npm run test:cluster`: prepares the cluster given on the command line, runs the tests and cleans
 * up. See test/cluster/README.md.
 */
import { spawnSync } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { root } from "../support/committed-files.js";
import { applicableTests, crossplaneVersion } from "./crossplane-version.js";
import {
  installFunction,
  restrictPods,
  SECOND,
  uninstallFunction,
} from "./install.js";
import { cleanUp, kubectl, useKubeconfig } from "./kubectl.js";
import { type Options, parseOptions, saveOptions } from "./options.js";
import { WORKSPACE_VARIABLE } from "./workspace.js";

const workspace = mkdtempSync(join(tmpdir(), "cluster-test-"));
process.env[WORKSPACE_VARIABLE] = workspace;
// Ctrl-C stops the current child process; the main process continues in order to clean up.
process.on("SIGINT", () => log("interrupted"));

try {
  // npm runs scripts in the package root, and sets INIT_CWD to the user's directory.
  const cwd = process.env["INIT_CWD"] ?? process.cwd();
  process.exitCode = await testCluster(
    parseOptions(process.argv.slice(2), cwd),
  );
} catch (error) {
  log((error as Error).message);
  process.exitCode = 2;
} finally {
  rmSync(workspace, { recursive: true, force: true });
}

async function testCluster(options: Options): Promise<number> {
  useKubeconfig(options.kubeconfig);
  log(`using context ${kubectl(["config", "current-context"]).trim()}`);
  const tests = applicableTests(options.tests, crossplaneVersion(), log);
  cleanUp();
  await uninstallFunction(SECOND);
  await uninstallFunction();
  const restorePodSecurity = restrictPods();
  try {
    log("installing and upgrading the chart");
    await installFunction(options);
    saveOptions(options);
    const files = tests.map((name) => `test/cluster/${name}.test.ts`);
    const vitest = join(root, "node_modules/vitest/vitest.mjs");
    const { status } = spawnSync(
      process.execPath,
      [vitest, "run", "--config", "test/cluster/vitest.config.ts", ...files],
      { cwd: root, stdio: "inherit" },
    );
    return status ?? 1;
  } finally {
    log("cleaning up");
    restorePodSecurity();
    cleanUp();
    await uninstallFunction(SECOND);
    await uninstallFunction();
  }
}

function log(message: string): void {
  console.error(`test:cluster: ${message}`);
}
