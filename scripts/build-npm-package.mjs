// Builds a reproducible npm package from the output of `npm run build`. It installs on the same
// operating system and architecture, without a registry or Rust.
//
//   node scripts/build-npm-package.mjs [--output <dir>] [--oldest-system "glibc 2.28"] [--python-extensions <dir>]
//
// `--oldest-system` fails the build if the package would not run on that system. Without
// `--python-extensions`, Python's native extensions come from the user's cache, or are built.
import path from "node:path";

import { compareVersions } from "./lib/npm/native-system.mjs";
import { npmPackage } from "./lib/npm/npm-package.mjs";
import {
  exportPythonExtensions,
  PYTHON_EXTENSIONS,
} from "./lib/npm/python-extensions.mjs";
import { runScript, UsageError } from "./lib/xpkg/command.mjs";
import { checkOutput, writeOutput } from "./lib/xpkg/given-files.mjs";
import { XpkgError } from "./lib/xpkg/xpkg-error.mjs";

const root = path.dirname(import.meta.dirname);

await runScript(
  'node scripts/build-npm-package.mjs [--output <dir>] [--oldest-system "glibc <version>" | "macOS <version>"] [--python-extensions <dir>]',
  {
    options: {
      output: { type: "string", default: "." },
      "oldest-system": { type: "string" },
      "python-extensions": { type: "string" },
    },
  },
  ({
    values: { output, "oldest-system": wanted, "python-extensions": given },
  }) => {
    if (wanted !== undefined && !/^(glibc|macOS) \d+\.\d+$/.test(wanted)) {
      throw new UsageError(
        `--oldest-system: expected one like "glibc 2.28" or "macOS 11.0", found "${wanted}"`,
      );
    }
    checkOutput(`${output}/*.tgz`);
    const extensions = given ?? path.join(root, "build", PYTHON_EXTENSIONS);
    if (given === undefined) exportPythonExtensions(root, extensions);
    const { file, bytes, system } = npmPackage(root, extensions);
    const { name, version } = system.oldest;
    const [wantedName, wantedVersion = version] = wanted?.split(" ") ?? [name];
    if (name !== wantedName || compareVersions(version, wantedVersion) > 0) {
      throw new XpkgError(
        `--oldest-system: expected a package that runs with ${String(wanted)}, found one that needs ${name} ${version}: build the clone on an older system`,
      );
    }
    writeOutput(path.join(output, file), bytes);
    const megabytes = (bytes.length / 1e6).toFixed(1);
    console.log(`${file}: ${megabytes} MB, needs ${name} ${version} or newer`);
  },
);
