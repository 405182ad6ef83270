// npm runs this script during `npm ci` in a clone, where it need not build anything. An install from
// Git runs it twice. The second run has the variable below, and must build, because npm then packs
// the directory.
import { spawnSync } from "node:child_process";

if (process.env["npm_package_resolved"] === undefined) {
  // Download the crates now, so that the build and `npm test` work offline. Failure is not an error
  // here: the build reports a missing toolchain, and downloads what it still needs.
  spawnSync(
    "cargo",
    ["fetch", "--quiet", "--locked", "--target", "host-tuple"],
    { cwd: "native", stdio: "ignore" },
  );
} else {
  await import("./setup.mjs");
}
