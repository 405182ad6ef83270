import { writeFile } from "node:fs/promises";
import { join } from "node:path";

import { parse } from "@bytecodealliance/jco-transpile/wasm-tools";

import { bytesField } from "../../src/function/protobuf/wire.js";
import { type Bench, type Case, requestFile } from "../bench.js";
import type { Guest } from "../guests.js";
import { realisticStates } from "../realistic-state.js";
import { type RequestParts, smallState, stateEntry } from "../request.js";
import { shuffleMaps } from "../shuffle-maps.js";
import { formatUs, checkTarget } from "../table.js";
import { measure } from "./admission.js";

const POLICY = `
permit (principal, action == Action::"composeResource", resource == Kind::"core/ConfigMap")
when { context.change == "add" && context.apiVersion == "v1" };`;

const SECRET = {
  apiVersion: "v1",
  kind: "Secret",
  metadata: { name: "orders-connection", namespace: "team-a" },
  data: { password: "x".repeat(40) },
};

/** The cost of the restricted profile, compared with a step that has no checks. */
export const restricted: Case = {
  name: "restricted",
  async run(bench) {
    const { compositionPolicy, hook, parts, policyFile } =
      await prepareHook(bench);
    const [plain = NaN, withProfile = NaN] = await measure(
      bench,
      {
        plain: await requestFile(bench, "unrestricted", hook, parts),
        restricted: await requestFile(bench, "restricted", hook, {
          ...parts,
          profile: "restricted",
          compositionPolicy,
        }),
      },
      policyFile,
    );
    return [
      {
        measurement: "restricted profile, 50 realistic resources, p50",
        result: formatUs(withProfile),
        baseline: `no checks ${formatUs(plain)}`,
        comparison: `+${formatUs(withProfile - plain)}`,
        target: checkTarget((withProfile - plain) / 1_000, {
          kind: "at-most",
          limit: 2,
          unit: "ms more",
        }),
      },
    ];
  },
};

interface Hook {
  readonly hook: Guest;
  /** The request of a step whose XR chooses the hook. */
  readonly parts: Partial<RequestParts>;
  /** Permits the hook's response. */
  readonly compositionPolicy: string;
  /** An operator policy without rules. */
  readonly policyFile: string;
}

/** Writes a hook that adds a ConfigMap to 50 realistic resources. */
export async function prepareHook(bench: Bench): Promise<Hook> {
  const details = {
    endpoint: "orders.db.example.org",
    password: "x".repeat(32),
  };
  const { observed, desired } = realisticStates(50, () => details);
  const secret = stateEntry("connection", SECRET);
  const added = stateEntry("hook-settings", {
    apiVersion: "v1",
    kind: "ConfigMap",
    metadata: { labels: { "app.kubernetes.io/name": "orders" } },
    data: { DATABASE: "orders-0.eu-central-1.db.example.org" },
  });
  const wasm = await moduleWithDesired(Buffer.concat([desired, added]));
  const hook = { name: "hook", path: "hook.wasm", sizeBytes: wasm.length };
  await writeFile(join(bench.moduleDir, hook.path), wasm);
  const policyFile = join(bench.workDir, "restricted.cedar");
  await writeFile(policyFile, "// No grants.\n");
  const parts = {
    module: { from: "spec.hook" },
    observed: Buffer.concat([
      observed,
      secret,
      smallState({ hook: hook.path }),
    ]),
    desired: Buffer.concat([desired, secret]),
  };
  return { hook, parts, compositionPolicy: POLICY, policyFile };
}

/** Builds an ABI v1 module with a fixed response. */
function moduleWithResponse(response: Buffer): Promise<Uint8Array> {
  const data = response.toString("hex").replace(/../gu, "\\$&");
  return parse(`(module
    (memory (export "memory") 8)
    (data (i32.const 0) "${data}")
    (func (export "wasmfn_alloc") (param i32) (result i32) (i32.const ${response.length}))
    (func (export "wasmfn_run") (param i32 i32) (result i64) (i64.const ${response.length})))`);
}

/** Builds a module that returns a desired state, with every map reordered, as an SDK does. */
export function moduleWithDesired(desired: Uint8Array): Promise<Uint8Array> {
  const state = shuffleMaps(bytesField(3, desired));
  return moduleWithResponse(
    Buffer.concat([Uint8Array.of(0x12), state.subarray(1)]),
  );
}
