import { stat, symlink, utimes } from "node:fs/promises";
import { join } from "node:path";
import { fileURLToPath } from "node:url";

const example = fileURLToPath(
  new URL("../../examples/typescript", import.meta.url),
);

/** Links what the clone's example has installed into a copy of it, so that its build need not install it. */
export async function linkInstalled(to: string): Promise<void> {
  const installed = join(example, "node_modules");
  const [lock, done] = await Promise.all(
    [
      join(example, "package-lock.json"),
      join(installed, ".package-lock.json"),
    ].map(async (file) => await stat(file).catch(() => undefined)),
  );
  if (lock === undefined || done === undefined || done.mtime <= lock.mtime)
    return;
  await symlink(installed, join(to, "node_modules"));
  // Older than what is installed, or the build would install it anew.
  await utimes(join(to, "package-lock.json"), lock.atime, lock.mtime);
}
