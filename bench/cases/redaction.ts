import { copyFile } from "node:fs/promises";
import { join } from "node:path";

import { PROGRAM } from "../../test/support/harness/command.js";
import {
  snapshotTaken,
  startFunction,
} from "../../test/support/harness/server.js";
import { BASELINE_PROGRAM, type Case, EXAMPLE_CONFIG } from "../bench.js";
import { cpuPerCall, requireWork, withSides } from "../cpu-per-call.js";
import { call } from "../polling.js";
import { realisticStates } from "../realistic-state.js";
import { formatUs, ratioRow } from "../table.js";
import { buildTemplate } from "../templates.js";

const RESOURCES = 10;
const WITH_PASSWORD = 3;
const MODULE = "redaction.wasm";

/** The CPU that the redaction of its log line adds to a call of the Go template. */
export const redaction: Case = {
  name: "redaction",
  async run({ moduleDir, quick, workDir }) {
    await copyFile(
      join(await buildTemplate("go"), "out/greeter.wasm"),
      join(moduleDir, MODULE),
    );
    const plain = {
      modulePath: MODULE,
      config: EXAMPLE_CONFIG,
      ...realisticStates(RESOURCES),
    };
    const withPasswords = {
      ...plain,
      ...realisticStates(RESOURCES, (index) =>
        index < WITH_PASSWORD
          ? {
              endpoint: `db-${index}.example.org`,
              password: `${index}-made-up-password`,
            }
          : {},
      ),
    };
    return await withSides(async (sideOf) => {
      async function start(program: string, cache: string) {
        const server = await startFunction({
          moduleDir,
          cacheDir: join(workDir, cache),
          program,
        });
        const side = sideOf(server, withPasswords);
        await call(side);
        await snapshotTaken(server);
        return side;
      }
      const own = await start(PROGRAM, "redaction");
      const baseline =
        BASELINE_PROGRAM === undefined
          ? { ...own, step: plain }
          : await start(BASELINE_PROGRAM, "redaction-baseline");
      const cpuUs = await cpuPerCall([own, baseline], RESOURCES, quick, {
        states: {},
        check: requireWork,
      });
      const name =
        BASELINE_PROGRAM === undefined ? "no secrets" : "BASELINE_PROGRAM";
      return [
        ratioRow(
          "Go, ten resources with three passwords: CPU per call",
          cpuUs,
          formatUs,
          name,
          1.15,
        ),
      ];
    });
  },
};
