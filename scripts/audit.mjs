// Checks the lock files of the runtime and the adapters for published advisories, before a release.
// Exit codes: 0 = no advisories; 1 = at least one; 2 = none found, but a lookup failed.
import { spawnSync } from "node:child_process";

/**
 * @typedef {object} Report the JSON output of either auditor; a missing count means that it failed
 * @property {{ vulnerabilities?: { total: number } }} [metadata] npm's
 * @property {{ count: number }} [vulnerabilities] cargo's
 */

const AUDITS = [
  npmAudit("."),
  npmAudit("sdk/typescript"),
  npmAudit("examples/typescript"),
  npmAudit("examples/database"),
  cargoAudit("native"),
  cargoAudit("sdk/rust/template"),
];

const codes = AUDITS.map(({ folder, command, count }) => {
  const name = `${folder}: ${command.slice(0, 2).join(" ")}`;
  const { stdout, stderr } = run([...command, "--json"], "pipe");
  const found = count(parse(stdout));
  if (found === undefined) {
    const reason = stderr.trim().split("\n", 1)[0] || "it gave no answer";
    console.log(`${name}: NOT looked up: ${reason}`);
    return 2;
  }
  console.log(`${name}: ${String(found)} known`);
  if (found === 0) return 0;
  run(command, "inherit");
  return 1;
});
process.exitCode = codes.includes(1) ? 1 : Math.max(...codes);

/** @typedef {{ folder: string, command: string[], count: (report: Report) => number | undefined }} Audit */

/**
 * @param {string} folder
 * @returns {Audit}
 */
function npmAudit(folder) {
  return {
    folder,
    command: ["npm", "audit", "--prefix", folder],
    count: (report) => report.metadata?.vulnerabilities?.total,
  };
}

/**
 * @param {string} folder
 * @returns {Audit}
 */
function cargoAudit(folder) {
  return {
    folder,
    command: ["cargo", "audit", "--file", `${folder}/Cargo.lock`],
    count: (report) => report.vulnerabilities?.count,
  };
}

/**
 * @param {string[]} command
 * @param {"inherit" | "pipe"} output
 * @returns {{ stdout: string, stderr: string }}
 */
function run([program = "", ...args], output) {
  const { stdout, stderr, error } = spawnSync(program, args, {
    stdio: ["ignore", output, output],
    encoding: "utf8",
    maxBuffer: 64 << 20,
  });
  return { stdout, stderr: error?.message ?? stderr };
}

/**
 * @param {string} text
 * @returns {Report}
 */
function parse(text) {
  try {
    return /** @type {Report} */ (JSON.parse(text));
  } catch {
    return {};
  }
}
