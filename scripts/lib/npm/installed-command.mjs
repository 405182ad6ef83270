import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import {
  chownSync,
  copyFileSync,
  existsSync,
  readFileSync,
  writeFileSync,
} from "node:fs";
import path from "node:path";
import { createInterface } from "node:readline";
import { promisify } from "node:util";

import { parse } from "@bytecodealliance/jco-transpile/wasm-tools";

import { XpkgError } from "../xpkg/xpkg-error.mjs";

const root = path.resolve(import.meta.dirname, "../../..");
const TIMEOUT_MS = 120_000;
/** An unprivileged user: `nobody` on Linux. */
const OTHER_USER = 65_534;

const INPUT = [
  "go/xr.yaml",
  "go/composition.yaml",
  "go/wasmfn.yaml",
  "package/policy.cedar",
];
/** Files of `module init` that npm is liable to omit from a package. */
const EASILY_OMITTED = [
  "new/.gitignore",
  "new/.npmrc",
  "db/.gitignore",
  "db/.npmrc",
  "db/package-lock.json",
  "db/.github/workflows/module.yaml",
];
const RENDER = ["render", "xr.yaml", "composition.yaml", "-r"];
const SERVE = [
  "serve",
  "--insecure",
  "--module-dir",
  ".",
  "--cache-dir",
  "cache",
  "--address",
  "127.0.0.1:0",
  "--metrics-address",
  "127.0.0.1:0",
  "--health-address",
  "127.0.0.1:0",
];

/**
 * Smoke test of an installed `function-wasm`: prints the version, runs a module, renders a
 * Composition, and starts and stops the server. Under root, it runs as another user.
 *
 * @param {string} command its path
 * @param {string} dir an empty directory that every user can access
 * @returns {Promise<void>} rejects with XpkgError
 */
export async function checkCommand(command, dir) {
  await writeInput(dir);
  const isRoot = process.getuid?.() === 0;
  if (isRoot) chownSync(dir, OTHER_USER, OTHER_USER);
  const options = {
    cwd: dir,
    // The PATH has the caller's Node, but neither the clone's tools nor Rust.
    env: { PATH: `${path.dirname(process.execPath)}:/usr/bin:/bin`, HOME: dir },
    ...(isRoot ? { uid: OTHER_USER, gid: OTHER_USER } : {}),
  };
  /**
   * @param {string[]} args
   * @param {string} expected
   * @returns {Promise<string>} the output
   */
  async function check(args, expected) {
    const output = await outputOf(command, args, options);
    if (!output.includes(expected)) {
      throw new XpkgError(
        `function-wasm ${args.join(" ")}: expected "${expected}", found: ${output.trim()}`,
      );
    }
    return output;
  }

  await check(["--version"], `${version()} (commit `);
  const help = await check(["--help"], "Usage: function-wasm");
  const manual = /^ +(?<file>.*\/docs\/README\.md)$/mu.exec(help)?.groups;
  if (!existsSync(manual?.["file"] ?? ""))
    throw new XpkgError("function-wasm --help: it names no installed manual");
  await check(["module", "init", "new", "--lang", "typescript"], "cd new");
  await check(["module", "init", "db", "--example", "database"], "cd db");
  for (const name of EASILY_OMITTED) {
    if (!existsSync(path.join(dir, name)))
      throw new XpkgError(`function-wasm module init: it wrote no ${name}`);
  }
  await check(["module", "inspect", "greeter.wasm"], "abi: 1");
  await check(
    ["module", "run", "greeter.wasm", "--sandbox-policy-file", "policy.cedar"],
    "hello world",
  );
  await check([...RENDER, "--module-dir", "."], "hello world");

  const server = spawn(command, SERVE, {
    ...options,
    stdio: ["ignore", "ignore", "pipe"],
  });
  const ended = once(server, "close");
  try {
    const address = await addressOf(server.stderr);
    await check([...RENDER, "--target", address], "hello world");
  } finally {
    server.kill();
  }
  const [code] = await ended;
  if (code !== 0) {
    throw new XpkgError(
      `function-wasm serve: expected exit code 0 after SIGTERM, found ${String(code)}`,
    );
  }
}

/**
 * @param {string} dir gets a module, and a Composition that uses it
 * @returns {Promise<void>}
 */
async function writeInput(dir) {
  for (const name of INPUT) {
    const copy = path.join(dir, path.basename(name));
    copyFileSync(path.join(root, "examples", name), copy);
  }
  const text = readFileSync(
    path.join(root, "test/guests/v1/hello.wat"),
    "utf8",
  );
  writeFileSync(path.join(dir, "greeter.wasm"), await parse(text));
}

/** @returns {string} the version in the clone's package.json */
function version() {
  const manifest = /** @type {{ version: string }} */ (
    JSON.parse(readFileSync(path.join(root, "package.json"), "utf8"))
  );
  return manifest.version;
}

/**
 * @param {string} command
 * @param {string[]} args
 * @param {import("node:child_process").ExecFileOptions} options
 * @returns {Promise<string>} the command's output, or its error
 */
async function outputOf(command, args, options) {
  try {
    const limits = {
      timeout: TIMEOUT_MS,
      encoding: /** @type {const} */ ("utf8"),
    };
    return (await promisify(execFile)(command, args, { ...options, ...limits }))
      .stdout;
  } catch (thrown) {
    return String(thrown);
  }
}

/**
 * @param {import("node:stream").Readable} log the server's stderr
 * @returns {Promise<string>} the listening address; rejects if the server exits first
 */
function addressOf(log) {
  return new Promise((resolve, reject) => {
    let last = "";
    createInterface({ input: log })
      .on("line", (line) => {
        last = line;
        const found = /"msg":"listening".*"address":"(?<address>[^"]+)"/.exec(
          line,
        );
        if (found?.groups?.["address"]) resolve(found.groups["address"]);
      })
      .on("close", () => {
        reject(new XpkgError(`function-wasm serve: ended with: ${last}`));
      });
  });
}
