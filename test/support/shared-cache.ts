/**
 * A user cache that the test files of one run share, so that a module which several of them use is
 * compiled once. The same holds for the interpreter that all TypeScript modules contain.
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
