import { join } from "node:path";

/** The environment variable through which main.ts passes its temporary directory to the tests. */
export const WORKSPACE_VARIABLE = "CLUSTER_TEST_WORKSPACE";

/** A path in the run's temporary directory. */
export function inWorkspace(...path: string[]): string {
  const dir = process.env[WORKSPACE_VARIABLE];
  if (dir === undefined)
    throw new Error("run the cluster tests with npm run test:cluster");
  return join(dir, ...path);
}
