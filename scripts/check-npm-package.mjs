// Installs a package from build-npm-package.mjs without a registry, a clone or Rust, and runs its
// command. The directory has spaces in its name. Under root, the command runs as another user.
//
//   node scripts/check-npm-package.mjs <function-wasm-….tgz>
import { spawnSync } from "node:child_process";
import { chmodSync, mkdirSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import path from "node:path";

import { checkCommand } from "./lib/npm/installed-command.mjs";
import {
  PYTHON_EXTENSIONS,
  pythonExtensionFiles,
} from "./lib/npm/python-extensions.mjs";
import { runScript, UsageError } from "./lib/xpkg/command.mjs";
import { XpkgError } from "./lib/xpkg/xpkg-error.mjs";

await runScript(
  "node scripts/check-npm-package.mjs <function-wasm-….tgz>",
  { allowPositionals: true },
  async ({ positionals: [file, ...others] }) => {
    if (file === undefined || others.length > 0) {
      throw new UsageError("expected one package");
    }
    const dir = mkdtempSync(path.join(tmpdir(), "function wasm "));
    try {
      chmodSync(dir, 0o755);
      install(path.resolve(file), dir);
      const dist = path.join(dir, "lib/node_modules/function-wasm/dist");
      pythonExtensionFiles(
        path.join(dist, "init/python"),
        path.join(dist, PYTHON_EXTENSIONS),
      );
      const work = path.join(dir, "work");
      mkdirSync(work);
      await checkCommand(path.join(dir, "bin/function-wasm"), work);
    } finally {
      rmSync(dir, { recursive: true, force: true });
    }
    console.log(`${file}: is a good package`);
  },
);

/**
 * @param {string} file
 * @param {string} prefix
 */
function install(file, prefix) {
  const { status, error } = spawnSync(
    "npm",
    [
      "install",
      "--global",
      "--offline",
      "--prefix",
      prefix,
      "--cache",
      path.join(prefix, "cache"),
      file,
    ],
    { stdio: ["ignore", "ignore", "inherit"] },
  );
  if (error !== undefined || status !== 0) {
    throw new XpkgError(`npm does not install ${file}`);
  }
}
