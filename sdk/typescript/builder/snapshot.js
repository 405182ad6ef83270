/**
 * Makes Wizer's snapshot reproducible. The engine's memory would otherwise keep timestamps, random hash seeds, inode
 * numbers and the build's paths. Wizer has no options for the first three, so it runs a patched copy of the engine.
 * The module gets the original code.
 */
import { readFileSync, writeFileSync } from "node:fs";
import path from "node:path";

import { withCodeOf } from "./sections.js";

const NOP = 0x01;
/**
 * The engine's calls of WASI and their replacements, in hexadecimal. package.json pins the engine. The call behind
 * `Date.now()` stays, and `Math.random()` and Web Crypto have another source.
 *
 * @type {[caller: string, original: string, replacement: string][]}
 */
const PATCHES = [
  // `i64.store` of 1 ns, and `i32.const 0` for success.
  ["clock_gettime", "200042012001104241ffff0371", "200142013703004100"],
  // `memory.fill` with ones, because the engine retries a seed of zero.
  ["arc4random_buf", "20002001105041ffff0371", "200041012001fc0b004100"],
  // The others succeed and leave their buffer unchanged: `drop` is 1a, and `i32.eqz` turns a pointer into 0.
  ["time", "10421a20002903084280", "1a1a1a20002903084280"],
  ["getentropy", "410c6a41041050", "410c6a41041a45"],
  ["stat", "200020062001200320016b2004104b", "4100"],
];

/**
 * @template {{ status: number | null }} Result
 * @param {string[]} args Wizer's arguments, from componentize-js
 * @param {string} sourcePath the bundle
 * @param {(args: string[], input: string) => Result} runWizer `input` is the engine's command line
 * @returns {Result}
 */
export function takeSnapshot(args, sourcePath, runWizer) {
  /** @param {string} flag */
  const valueOf = (flag) =>
    args.find((arg) => arg.startsWith(flag))?.slice(flag.length) ?? "";
  const engineFile = args.at(-1) ?? "";
  const engine = readFileSync(engineFile);
  writeFileSync(engineFile, patched(engine));
  const result = runWizer(
    [
      `--mapdir=/bindings::${valueOf("--dir=")}`,
      `--mapdir=/::${path.dirname(sourcePath)}`,
      ...args.filter((arg) => !/^--(?:map)?dir=/.test(arg)),
    ],
    `--initializer-script-path /bindings/initializer.js ${path.basename(sourcePath)}`,
  );
  const output = valueOf("-o=");
  if (result.status === 0)
    writeFileSync(output, withCodeOf(readFileSync(output), engine));
  return result;
}

/**
 * @param {Buffer} engine
 * @returns {Buffer} a copy
 */
function patched(engine) {
  const copy = Buffer.from(engine);
  for (const [caller, original, replacement] of PATCHES) {
    const code = Buffer.from(original, "hex");
    const start = engine.indexOf(code);
    if (start === -1 || start !== engine.lastIndexOf(code))
      throw new Error(
        `cannot find ${caller} in the JavaScript engine: expected the version of componentize-js that the adapter pins`,
      );
    copy.fill(NOP, start, start + code.length).write(replacement, start, "hex");
  }
  return copy;
}
