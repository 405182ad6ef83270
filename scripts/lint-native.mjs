// Runs Clippy on every Rust file that is not listed in clippy-exempt.txt: `npm run lint:native`.
import { spawnSync } from "node:child_process";
import { readFileSync } from "node:fs";
import path from "node:path";

import { filesToLint, findings } from "./lib/clippy.mjs";
import { hashFiles } from "./lib/content.mjs";
import { run } from "./lib/run.mjs";
import { SetupError } from "./lib/setup-error.mjs";
import { reportFailure, thisMachine } from "./lib/setup.mjs";
import { cargoEnv, withTargetDir } from "./lib/target-dir.mjs";
import { checkToolchain } from "./lib/toolchain.mjs";

const machine = thisMachine();
const workspace = path.join(machine.root, "native");

try {
  const files = filesToLint(
    Object.keys(hashFiles(workspace)),
    readFileSync(path.join(machine.root, "scripts/clippy-exempt.txt"), "utf8"),
  );
  if (files.size > 0) await lint(files);
  console.log(`Clippy: no findings in ${String(files.size)} checked files`);
} catch (thrown) {
  reportFailure(thrown);
  process.exit(1);
}

/** @param {ReadonlySet<string>} files */
async function lint(files) {
  checkToolchain(machine);
  if (spawnSync("cargo", ["clippy", "--version"]).status !== 0) {
    await run(machine, ["rustup", "component", "add", "clippy"], {
      what: "installing Clippy",
    });
  }
  /** @type {string[]} */
  const output = [];
  const command = [
    "cargo",
    "clippy",
    // Reuses the build scripts and procedural macros of the release build.
    "--release",
    "--locked",
    "--workspace",
    "--all-targets",
    "--message-format=json",
    "--manifest-path",
    path.join(workspace, "Cargo.toml"),
    "--",
    // A denied lint in an exempt file would stop cargo before it checks the dependent crates.
    "--cap-lints=warn",
  ];
  /** @type {string[]} */
  let found;
  try {
    await withTargetDir(machine, () =>
      run(machine, command, {
        what: "cargo clippy",
        env: cargoEnv(machine),
        onOutputLine: (line) => output.push(line),
      }),
    );
  } finally {
    found = findings(output.join("\n"), files);
    for (const finding of found) console.error(finding);
  }
  if (found.length > 0) {
    throw new SetupError(`Clippy findings: ${String(found.length)}`);
  }
}
