// npm runs this at `npm ci` in a clone, where the commands build what they need, and twice when it
// installs from git: the second time with this variable, and then packs what is there.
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
