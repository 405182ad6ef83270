/**
 * A user cache shared by the test files of one run, so that each module, and the interpreter that
 * all TypeScript modules contain, is compiled only once.
 */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

import type { TestProject } from "vitest/node";

const VARIABLE = "SUITE_USER_CACHE";

/** The environment that selects the shared cache. */
export const SHARED_CACHE = { XDG_CACHE_HOME: process.env[VARIABLE] };

/** Vitest calls this for each project, and calls the returned function after the last test. */
export function setup(project: TestProject): (() => void) | undefined {
  if (!project.isRootProject()) return undefined;
  const dir = mkdtempSync(join(tmpdir(), "suite-user-cache-"));
  process.env[VARIABLE] = dir;
  return () => rmSync(dir, { recursive: true, force: true });
}
