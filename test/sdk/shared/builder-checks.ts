/** Calls each builder's checks directly, without linking a module. */
import { cpSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import { expect } from "vitest";

import { root } from "../../support/committed-files.js";
import { shell } from "../../support/harness/command.js";
import { templateDir } from "../../support/templates.js";

const GO_DRIVER = `package main
import "os"
func init() {
	b := &builder{work: os.Getenv("TOOLS")}
	m, err := b.readManifest()
	if err == nil && len(os.Args) > 1 {
		err = b.checkLocalFiles([]goPackage{{Dir: ".", Module: goModule{Main: true}, EmbedFiles: os.Args[1:]}})
	}
	if err != nil { println(err.Error()); os.Exit(1) }
	println(m.hasFallback("threads"))
	os.Exit(0)
}`;

const TYPESCRIPT_DRIVER = `import { refuseLocalImports } from "./checks/local-files.js";
import { hasFallback } from "./project.js";
const imports = process.argv.slice(2).map((path) => ({ path }));
refuseLocalImports({ inputs: { "function.ts": { imports } } });
console.log(String(hasFallback("threads")));`;

const python = (code: string) =>
  `PYTHONPATH=$TOOLS/python python3 -P -c 'from pathlib import Path; from wasmfn.builder import fallbacks, local_files; ${code}'`;

/**
 * Shell commands. `hasFallback` prints whether the manifest lists `threads`, and `embed` fails if the
 * builder keeps a file out of the module.
 */
export const CHECKS = {
  go: {
    hasFallback: '"$TOOLS/go/driver"',
    embed: (file: string) => `"$TOOLS/go/driver" ${file}`,
  },
  python: {
    hasFallback: python('print(str("threads" in fallbacks.read()).lower())'),
    embed: (file: string) =>
      python(
        `assert Path("${file}") in local_files.Selection(Path()).shared, "${file}"`,
      ),
  },
  rust: {
    hasFallback: `echo thread::Builder >lib.rs; output=$(bash src/wasmfn/check.sh <<<"module: $PWD/lib.rs" 2>&1)
      case $output in "") echo true ;; *"add threads"*) echo false ;; *) echo "$output" ;; esac`,
    embed: (file: string) =>
      `touch lib.rs; bash src/wasmfn/check.sh <<<"module: $PWD/lib.rs $PWD/missing.rs $PWD/src/../${file}"`,
  },
  typescript: {
    hasFallback: 'node "$TOOLS/typescript/wasmfn/driver.js"',
    embed: (file: string) =>
      `node "$TOOLS/typescript/wasmfn/driver.js" ${file}`,
  },
};

/** Adds the scripts that the checks expect in a project. */
export const LINK_SCRIPTS =
  'mkdir -p src; ln -s "$TOOLS/rust/src/wasmfn" src/wasmfn; ln -s src/wasmfn wasmfn';

/** Fills the directory that the commands know as `$TOOLS`. */
export async function installChecks(tools: string): Promise<void> {
  for (const language of Object.keys(CHECKS))
    cpSync(templateDir(language), join(tools, language), { recursive: true });
  symlinkSync(join(root, "node_modules"), join(tools, "node_modules"));
  writeFileSync(join(tools, "typescript/wasmfn/driver.js"), TYPESCRIPT_DRIVER);
  writeFileSync(join(tools, "go/wasmfn/build_driver.go"), GO_DRIVER);
  const { code, output } = await shell(
    "go build -trimpath -o driver wasmfn/build*.go",
    join(tools, "go"),
  );
  expect(code, output).toBe(0);
}
