import { spawnSync } from "node:child_process";
import { createHash } from "node:crypto";
import { readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { fileURLToPath } from "node:url";

import type { JsonObject } from "@bufbuild/protobuf";

import type { Digest } from "../../src/common/ports.js";
import {
  LAST_APPLIED,
  LEFT_OUT,
  pathBelow,
  recordedText,
} from "../../src/function/recording/format.js";
import { type Case, EXAMPLE_CONFIG } from "../bench.js";
import type { Guest } from "../guests.js";
import { ascending, percentile } from "../percentile.js";
import { formatRatio, formatUs, judge } from "../table.js";

const PROGRAM = fileURLToPath(new URL("../../dist/main.js", import.meta.url));
const REQUESTS = 200;
/** The example writes the first; with the second in its place every answer changes. */
const LABELS = [
  "app.kubernetes.io/managed-by",
  "app.kubernetes.io/created-by",
] as const;

/** The whole command `module compare`, once both versions of the example are compiled. */
export function compare(guest: Guest): Case {
  return {
    name: `compare:${guest.name}`,
    async run(bench) {
      const at = (name: string) => join(bench.workDir, `compare-${name}`);
      const old = join(bench.moduleDir, guest.path);
      const bytes = await readFile(old);
      const digest =
        `sha256:${createHash("sha256").update(bytes).digest("hex")}` as const;
      await writeFile(
        at("new.wasm"),
        bytes.toString("latin1").replaceAll(LABELS[0], LABELS[1]),
        "latin1",
      );

      const timeUs = async (count: number): Promise<number> => {
        await writeFile(
          at("requests.jsonl"),
          Array.from({ length: count }, (_, nth) => recorded(nth, digest)).join(
            "",
          ),
        );
        const startedMs = performance.now();
        const { stderr, stdout } = spawnSync(
          process.execPath,
          [
            PROGRAM,
            "module",
            "compare",
            old,
            at("new.wasm"),
            "--requests",
            at("requests.jsonl"),
          ],
          { encoding: "utf8", env: { XDG_CACHE_HOME: at("cache") } },
        );
        if (!stdout.endsWith(`the same, ${count} changed\n`))
          throw new Error(
            `expected ${count} changed: ${stdout.slice(-500)}${stderr}`,
          );
        return (performance.now() - startedMs) * 1_000;
      };
      bench.say(`  compiling two versions of ${guest.name}`);
      await timeUs(1);
      const ofOne: number[] = [];
      const ofAll: number[] = [];
      while (ofAll.length < (bench.quick ? 1 : 5)) {
        ofOne.push(await timeUs(1));
        ofAll.push(await timeUs(REQUESTS));
      }
      const one = percentile(ascending(ofOne), 50);
      const all = percentile(ascending(ofAll), 50);
      return [
        {
          what: `module compare of ${REQUESTS} requests, ${guest.name}, p50`,
          ours: formatUs(all),
          beside: `of one ${formatUs(one)}`,
          ratio: formatRatio(all / one),
          target: judge(all / 1e6, { kind: "at-most", limit: 5, unit: "s" }),
        },
      ];
    },
  };
}

/** Of a composite resource that was applied with kubectl, and has three resources of an earlier step. */
function recorded(nth: number, digest: Digest): string {
  const spec = Object.fromEntries(
    Array.from({ length: 20 }, (_, at) => [`field${at}`, `value ${nth} ${at}`]),
  );
  const object = (kind: string, metadata: JsonObject) => ({
    resource: { apiVersion: "example.org/v1", kind, metadata, spec },
  });
  const resources = Object.fromEntries(
    ["a", "b", "c"].map((name) => [name, object("Bucket", { name })]),
  );
  const composite = object("XBucket", {
    name: `xr-${nth}`,
    annotations: { [LAST_APPLIED]: LEFT_OUT },
  });
  return recordedText({
    time: "2026-12-24T10:11:12.345Z",
    resource: `XBucket/xr-${nth}`,
    module: { type: "Path", location: "old.wasm", digest, artifact: null },
    outcome: "ok",
    leftOut: [
      pathBelow(
        "observed.composite.resource.metadata.annotations",
        LAST_APPLIED,
      ),
    ],
    request: {
      observed: { composite, resources },
      desired: { resources },
      input: {
        apiVersion: "wasm.fn.crossplane.io/v1",
        kind: "Input",
        module: { type: "Path", path: "old.wasm" },
        config: EXAMPLE_CONFIG,
      },
    },
  });
}
