import { randomBytes } from "node:crypto";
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
import { type Json, stateEntry } from "../request.js";
import { formatUs, ratioRow, type Row } from "../table.js";
import { buildTemplate } from "../templates.js";

const MODULE = "redaction.wasm";

interface Workload {
  readonly name: string;
  readonly resources: number;
  readonly states: ReturnType<typeof realisticStates>;
  /** The target against a build without redaction. */
  readonly limit: number;
}

/** The CPU that the redaction of its log line adds to a call of the Go template. */
export const redaction: Case = {
  name: "redaction",
  async run({ moduleDir, quick, workDir }) {
    await copyFile(
      join(await buildTemplate("go"), "out/greeter.wasm"),
      join(moduleDir, MODULE),
    );
    const step = { modulePath: MODULE, config: EXAMPLE_CONFIG };
    return await withSides(async (sideOf) => {
      async function start(program: string, cache: string) {
        const server = await startFunction({
          moduleDir,
          cacheDir: join(workDir, cache),
          program,
        });
        const side = sideOf(server, step);
        await call(side);
        await snapshotTaken(server);
        return side;
      }
      const own = await start(PROGRAM, "redaction");
      const other =
        BASELINE_PROGRAM === undefined
          ? null
          : await start(BASELINE_PROGRAM, "redaction-baseline");
      const rows: Row[] = [];
      for (const { limit, name, resources, states } of workloads()) {
        const withSecrets = { ...step, ...states };
        const baseline =
          other === null
            ? { ...own, step: { ...step, ...realisticStates(resources) } }
            : { ...other, step: withSecrets };
        const cpuUs = await cpuPerCall(
          [{ ...own, step: withSecrets }, baseline],
          resources,
          quick,
          { states: {}, check: requireWork },
        );
        const against = other === null ? "no secrets" : "BASELINE_PROGRAM";
        rows.push(
          ratioRow(
            `Go, ${name}: CPU per call`,
            cpuUs,
            formatUs,
            against,
            limit,
          ),
        );
      }
      return rows;
    });
  },
};

function workloads(): Workload[] {
  const withPasswords = realisticStates(10, (index) =>
    index < 3
      ? {
          endpoint: `db-${index}.example.org`,
          password: `${index}-made-up-password`,
        }
      : {},
  );
  const clusters = realisticStates(50, (index) =>
    index < 5 ? { kubeconfig: kubeconfig() } : {},
  );
  const secrets = Array.from({ length: 5 }, (_, index) =>
    stateEntry(`tls-${index}`, tlsSecret(index)),
  );
  return [
    {
      name: "ten resources with three passwords",
      resources: 10,
      states: withPasswords,
      limit: 1.15,
    },
    {
      name: "fifty resources, five kubeconfigs and five TLS Secrets",
      resources: 50,
      states: {
        ...clusters,
        observed: Buffer.concat([clusters.observed, ...secrets]),
      },
      limit: 1.5,
    },
  ];
}

function kubeconfig(): string {
  return `apiVersion: v1
kind: Config
clusters:
- name: workloads
  cluster:
    server: https://workloads.example.org:6443
    certificate-authority-data: ${pemData(800)}
users:
- name: admin
  user:
    client-certificate-data: ${pemData(850)}
    client-key-data: ${pemData(1_200)}
`;
}

function tlsSecret(index: number): Json {
  return {
    apiVersion: "v1",
    kind: "Secret",
    type: "kubernetes.io/tls",
    metadata: { name: `tls-${index}`, namespace: "team-a" },
    data: {
      "ca.crt": pemData(1_400),
      "tls.crt": pemData(2_600),
      "tls.key": pemData(1_200),
    },
  };
}

/** A PEM file of this many random bytes, in base64. */
function pemData(bytes: number): string {
  const lines = randomBytes(bytes)
    .toString("base64")
    .replace(/.{64}/gu, "$&\n");
  return btoa(`-----BEGIN DATA-----\n${lines}\n-----END DATA-----\n`);
}
