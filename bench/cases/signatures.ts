import { writeFile } from "node:fs/promises";
import { join } from "node:path";

import { startDockerRegistry } from "../../test/support/harness/registry/docker-registry.js";
import {
  publishSigned,
  signedRepositories,
} from "../../test/support/harness/registry/signed-repository.js";
import { type Case, requestFile } from "../bench.js";
import { requireAllOk } from "../load-client.js";
import { percentile } from "../percentile.js";
import {
  startFunction,
  withServers,
} from "../../test/support/harness/server.js";
import { formatRatio, formatUs, checkTarget } from "../table.js";

/** The cost of requiring a signature, for a warm request. */
export const signatures: Case = {
  name: "signatures",
  async run(bench) {
    const signed = signedRepositories().get("p256");
    if (signed === undefined) throw new Error("no signed module");
    const registry = await startDockerRegistry();
    try {
      await publishSigned(registry.authority, "signed", signed);
      const ref = `${registry.authority}/signed@${signed.subject}`;
      const file = await requestFile(bench, "signed", bench.guests.echo, {
        module: { type: "OCI", oci: { ref } },
      });
      const keyFile = join(bench.workDir, "cosign.pub");
      await writeFile(keyFile, signed.publicKey);
      const start = (name: string, ...flags: readonly string[]) =>
        startFunction({
          moduleDir: bench.moduleDir,
          flags,
          cacheDir: join(bench.workDir, `signatures-${name}`),
        });
      const results = await withServers(
        [start("with", "--cosign-key", keyFile), start("without")],
        (servers) =>
          bench.client.load({
            targets: servers.map(({ address }, index) => ({
              name: `server-${index}`,
              address,
              method: "v1",
              requestFile: file,
            })),
            rounds: bench.quick ? 500 : 5_000,
            roundCalls: 1,
            warmupCalls: 500,
            concurrency: 1,
            deadlineMs: 30_000,
            maxDurationMs: 180_000,
          }),
      );
      const [resultUs = NaN, baselineUs = NaN] = requireAllOk(results).map(
        ({ samplesUs }) => percentile(samplesUs, 50),
      );
      return [
        {
          measurement: "warm request for a module that must be signed, p50",
          result: formatUs(resultUs),
          baseline: `unsigned ${formatUs(baselineUs)}`,
          comparison: formatRatio(resultUs / baselineUs),
          target: checkTarget(resultUs / baselineUs, {
            kind: "at-most",
            limit: 1.05,
            unit: "× unsigned",
          }),
        },
      ];
    } finally {
      await registry.stop();
    }
  },
};
