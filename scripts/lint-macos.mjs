// Type-checks the native code for macOS, on any system, and fails on a warning: `npm run lint:macos`.
import path from "node:path";

import { run } from "./lib/run.mjs";
import { reportFailure, thisMachine } from "./lib/setup.mjs";
import { cargoEnv, withTargetDir } from "./lib/target-dir.mjs";
import { checkToolchain } from "./lib/toolchain.mjs";

const TARGET = "aarch64-apple-darwin";

const machine = thisMachine();
const command = [
  "cargo",
  "check",
  "--release",
  "--locked",
  "--workspace",
  `--target=${TARGET}`,
  `--manifest-path=${path.join(machine.root, "native/Cargo.toml")}`,
];
const env = {
  ...cargoEnv(machine),
  // Build scripts compile C code, which would need Apple's SDK. A check links nothing.
  CC_aarch64_apple_darwin: path.join(machine.root, "scripts/lib/empty-cc"),
  RUSTFLAGS: "--deny warnings",
};

try {
  checkToolchain(machine);
  await run(machine, ["rustup", "target", "add", TARGET], {
    what: `installing ${TARGET}`,
  });
  await withTargetDir(machine, () =>
    run(machine, command, { what: "cargo check", env }),
  );
} catch (thrown) {
  reportFailure(thrown);
  process.exit(1);
}
