// Builds a module, runs it alone and in a pipeline, and prints the next steps. `npm run demo` sets up
// the clone first.
import { spawnSync } from "node:child_process";
import path from "node:path";

const root = path.dirname(import.meta.dirname);
const bin = path.join(root, "build", "bin");
// This example needs no toolchain other than Node.
const example = path.join(root, "examples", "typescript");

const steps = [
  "function-wasm module build .",
  "function-wasm module run out/greeter.wasm --xr xr.yaml --config '{greeting: hello}'",
  "function-wasm render xr.yaml composition.yaml --module-dir out",
];

console.log(`\n$ cd ${path.relative(root, example)}`);
for (const step of steps) {
  console.log(`$ ${step}`);
  const { status } = spawnSync("bash", ["-c", step], {
    cwd: example,
    env: { ...process.env, PATH: `${bin}:${process.env["PATH"] ?? ""}` },
    stdio: "inherit",
  });
  if (status !== 0) {
    console.error(`demo: this failed: ${step}`);
    process.exit(1);
  }
}

const isOnPath = (process.env["PATH"] ?? "")
  .split(path.delimiter)
  .includes(bin);
console.log(`
Crossplane would apply the resources above.
${isOnPath ? "" : `\nAdd the CLI to your PATH:\n\n  export PATH="${bin}:$PATH"\n`}
To write a module, follow docs/tutorial.md.
To convert an existing function, follow docs/migration.md.
`);
