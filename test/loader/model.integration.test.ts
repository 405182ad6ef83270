import * as fc from "fast-check";
import { expect, it } from "vitest";

import { commands, setups } from "./model/commands.js";
import { examples } from "./model/examples.js";
import { startSimulation } from "./model/simulation.js";
import { createStatistics } from "./model/statistics.js";
import { simulateTime } from "./model/time.js";
import { simulateVolumes } from "./model/volume.js";
import { World } from "./model/world.js";

const { numRuns = 50 } = fc.readConfigureGlobal();
/** Leaves time to shrink a counterexample on a busy machine. */
const timeout = 600_000 + numRuns * 5_000;

it(
  "runs what the manual promises, whatever the pod's history",
  { timeout },
  async () => {
    simulateTime();
    simulateVolumes();
    const { add, calls, situations } = createStatistics();

    await fc.assert(
      fc.property(setups, commands, async (setup, sequence) => {
        const world = new World(setup);
        const simulation = await startSimulation(world);
        try {
          await fc.asyncModelRun(
            () => ({ model: world, real: simulation }),
            sequence,
          );
          add(simulation.calls);
        } finally {
          await simulation.stop();
        }
      }),
      {
        examples,
        numRuns: numRuns + examples.length,
        plugins: [fc.unbiased()],
      },
    );

    if (process.env["PROPERTY_RUNS"])
      console.table({ ...calls, ...situations });
    for (const [name, count] of Object.entries(situations))
      expect(count, name).toBeGreaterThan(0);
    expect(calls.either).toBeLessThan(
      (calls["must run"] + calls["must be refused"]) / 8,
    );
  },
);
