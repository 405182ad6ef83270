import { createHash } from "node:crypto";
import { existsSync, mkdirSync, renameSync, writeFileSync } from "node:fs";
import path from "node:path";
import { fileURLToPath } from "node:url";

import { buildSync } from "esbuild";

/** Ignored by git. It is inside the repository, so that bundles can resolve node_modules. */
const DIR = fileURLToPath(
  new URL("../../build/test-programs/", import.meta.url),
);
const bundles = new Map<string, string>();

/**
 * Bundles a TypeScript program into one file and returns its path. A bundle starts much faster than
 * tsx.
 */
export function bundled(program: string): string {
  const known = bundles.get(program);
  if (known !== undefined) return known;
  const { outputFiles } = buildSync({
    entryPoints: [program],
    bundle: true,
    packages: "external",
    format: "esm",
    platform: "node",
    write: false,
  });
  const code = outputFiles[0]?.contents ?? new Uint8Array();
  const name = createHash("sha256").update(code).digest("hex").slice(0, 16);
  const file = path.join(DIR, `${path.basename(program, ".ts")}-${name}.mjs`);
  if (!existsSync(file)) {
    // Write atomically: several test processes may bundle the same program.
    const temporary = `${file}.${process.pid}`;
    mkdirSync(DIR, { recursive: true });
    writeFileSync(temporary, code);
    renameSync(temporary, file);
  }
  bundles.set(program, file);
  return file;
}
