import { ANY_CREDENTIAL, requirementsOf } from "../../../admission/index.js";
import { createRequestScope } from "../../../common/request-scope.js";
import type { Runtime } from "../../../runtime/create.js";
import type { FoundModule } from "../../common/find-module.js";

export const SIDES = ["old", "new"] as const;

export type Side = (typeof SIDES)[number];

/** One value for the old module and one for the new. */
export type Both<T> = Readonly<Record<Side, T>>;

/** One of the two compared modules. */
export type Version = FoundModule;

const scope = createRequestScope({ deadlineAtMs: Infinity });

/**
 * Loads both modules, and waits for their snapshots.
 * @throws EngineError, LoaderError
 */
export async function compileVersions(
  versions: Both<Version>,
  { engine }: Runtime,
): Promise<void> {
  // Load the new module first, because it is more likely to be refused.
  for (const { found, manifest } of [versions.new, versions.old])
    (await engine().load(found.module, scope, manifest?.snapshot)).release();
  await engine().snapshotsSettled();
}

/**
 * One note for each capability that only the new module requires, and that the operator must grant.
 */
export function newlyRequired(versions: Both<Version>): string[] {
  const requiredBy = ({ manifest }: Version) =>
    manifest === null ? [] : requirementsOf(manifest.requires);
  const before = new Set(
    requiredBy(versions.old).map(({ request }) => JSON.stringify(request)),
  );
  const added = requiredBy(versions.new)
    .filter(({ request }) => !before.has(JSON.stringify(request)))
    .map(({ description }) => description);
  const takesAny = ({ manifest }: Version) =>
    manifest?.requires.credentials.includes(ANY_CREDENTIAL) === true;
  if (takesAny(versions.new) && !takesAny(versions.old))
    added.push('every permitted step credential ("*")');
  return added.map(
    (description) =>
      `only the new module requires ${description}: give --sandbox-policy-file to see whether the operator grants it`,
  );
}
