import { existsSync } from "node:fs";

/** The folder with package.json and what else the program is made of, whichever file of it this ends up in. */
export const packageRoot = findPackageRoot(new URL(".", import.meta.url));

function findPackageRoot(from: URL): URL {
  let dir = from;
  while (!existsSync(new URL("package.json", dir)) && dir.pathname !== "/")
    dir = new URL("..", dir);
  return dir;
}
