import { cp, readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";

import { startFunction } from "../../test/support/harness/server.js";
import { type Case, EXAMPLE_CONFIG } from "../bench.js";
import { cpuPerCall, withSides } from "../cpu-per-call.js";
import { call, RESOURCES } from "../polling.js";
import type { RequestParts } from "../request.js";
import { formatUs, ratioRow, type Row } from "../table.js";
import { buildTemplate } from "../templates.js";

const MODULE = "go-secret.wasm";
const SECRET = "go-secret.yaml";
const WITHOUT_SNAPSHOT = "go-secret-cold.yaml";
const POLICY =
  'permit (principal, action in [Action::"setEnv", Action::"spendCredential"], resource);';
/** One for the module, and one for each distinct `env`. */
const SNAPSHOTS = 5;

/** The CPU of a Go function that reads a variable from a credential. */
export const goSecret: Case = {
  name: "go-secret",
  async run({ moduleDir, quick, workDir }) {
    const out = join(await buildTemplate("go", "go-secret"), "out");
    const manifest = await readFile(join(out, "wasmfn.yaml"), "utf8");
    const policyFile = join(workDir, "go-secret.cedar");
    await cp(join(out, "greeter.wasm"), join(moduleDir, MODULE));
    await writeFile(join(moduleDir, SECRET), manifest);
    await writeFile(
      join(moduleDir, WITHOUT_SNAPSHOT),
      `${manifest}snapshot: off\n`,
    );
    await writeFile(policyFile, POLICY);
    return await withSides(async (sideOf) => {
      const server = await startFunction({
        moduleDir,
        cacheDir: join(workDir, "go-secret"),
        flags: [`--sandbox-policy-file=${policyFile}`],
      });
      const literal = sideOf(server, stepThatReads("every call"));
      const sides = [
        literal.step,
        stepThatReads("call", SECRET),
        stepThatReads("every call", SECRET),
        stepThatReads("main", SECRET),
        stepThatReads("main", WITHOUT_SNAPSHOT),
      ].map((step) => ({ ...literal, step }));
      while (server.count("snapshot taken") < SNAPSHOTS) {
        if (server.count("no snapshot: every run initializes the module") > 0)
          throw new Error("expected a snapshot for each step");
        for (const side of sides) await call(side);
        await delay(3_000);
      }
      return rowsOf(await cpuPerCall(sides, RESOURCES, quick));
    });
  },
};

/** Without a manifest, the variable is a literal. */
function stepThatReads(phase: string, manifestPath?: string): RequestParts {
  return {
    modulePath: MODULE,
    config: EXAMPLE_CONFIG,
    env: [
      { name: "READ", value: manifestPath ? "SECRET" : "LITERAL" },
      { name: "READ_IN", value: phase },
      { name: "LITERAL", value: "0123456789abcdef" },
    ],
    ...(manifestPath && {
      module: { path: MODULE, manifestPath },
      credentials: { api: { token: "fedcba9876543210" } },
    }),
  };
}

function rowsOf([
  literal = NaN,
  inCall = NaN,
  inWarmUp = NaN,
  inMain = NaN,
  cold = NaN,
]: readonly number[]): Row[] {
  const name = (when: string) => `Go, secret read ${when}: CPU per call`;
  return [
    ratioRow(name("in a call"), [inCall, literal], formatUs, "literal", 1.2),
    ratioRow(
      name("in the warm-up too"),
      [inWarmUp, literal],
      formatUs,
      "literal",
      1.2,
    ),
    ratioRow(name("in main"), [inMain, cold], formatUs, "no snapshot", 0.5),
  ];
}
