import { existsSync } from "node:fs";

/**
 * The directory that contains package.json. It is found by searching upwards, so it does not depend
 * on where the bundler puts this code.
 */
export const packageRoot = findPackageRoot(new URL(".", import.meta.url));

function findPackageRoot(from: URL): URL {
  let dir = from;
  while (!existsSync(new URL("package.json", dir)) && dir.pathname !== "/")
    dir = new URL("..", dir);
  return dir;
}
