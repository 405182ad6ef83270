/** Platform steps without `limits`, the API that they call, and a server with the chart's defaults. */
import { once } from "node:events";
import { writeFile } from "node:fs/promises";
import { createServer, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";

import { parse } from "@bytecodealliance/jco-transpile/wasm-tools";

import { leb128 } from "../test/support/wasm-binary.js";
import { type Json, runFunctionRequest, smallState } from "./request.js";
import {
  type ServerProcess,
  startFunction,
} from "../test/support/harness/server.js";

/** What a module does in each run, in this order. */
export interface Behaviour {
  /** It grows its memory by this much, or up to its limit. */
  readonly memoryMb?: number;
  /** It sends a GET with this path to the {@link Api}. */
  readonly get?: string;
  readonly then?: keyof typeof ENDINGS;
  /** It grows only for a request of at least this size. */
  readonly minRequestBytes?: number;
  /** It returns a response of about this size. */
  readonly responseBytes?: number;
}

/** Responds to `/<milliseconds>` after that time, and to any other path only on `recover`. */
export interface Api {
  readonly port: number;
  /** The number of requests so far. */
  readonly requests: number;
  /** The number of requests for this path that wait for {@link recover}. */
  waiting(path: string): number;
  /** Responds to the requests for this path that wait now. */
  recover(path: string): void;
  close(): void;
}

const ENDINGS = {
  return: "",
  hang: `(i32.store (i32.const 272) (i32.const 1))
    (i64.store (i32.const 280) (i64.const 3_600_000_000_000))
    (drop (call $poll (i32.const 256) (i32.const 512) (i32.const 1) (i32.const 32)))`,
  grow: "(if (i32.eq (memory.grow (i32.const 6400)) (i32.const -1)) (then unreachable))",
  compute:
    "(loop $again (br_if $again (i32.lt_u (local.tee $count (i32.add (local.get $count) (i32.const 1))) (i32.const 100_000_000))))",
  loop: "(loop $again (br $again))",
  log: "(loop $again (call $log (i32.const 0) (i32.const 640) (i32.const 14)) (br_if $again (i32.lt_u (local.tee $count (i32.add (local.get $count) (i32.const 1))) (i32.const 2000))))",
} as const;

/** A TTL of 60 s, as the SDKs set it. */
const META = [0x0a, 4, 0x12, 2, 0x08, 60];
/** Field 15, length-delimited. */
const UNKNOWN_FIELD_TAG = 0x7a;

const POLICY = `
permit (principal, action == Action::"grantEgress", resource);
permit (principal, action == Action::"dialAddress", resource) when { context.ip.isLoopback() };
`;

export async function startApi(): Promise<Api> {
  let requests = 0;
  const open = new Map<ServerResponse, string>();
  const waitingFor = (path: string) =>
    [...open.keys()].filter((response) => open.get(response) === path);
  const server = createServer(({ url = "" }, response) => {
    requests += 1;
    const delayMs = Number(url.slice(1));
    if (delayMs >= 0) setTimeout(() => response.end("{}"), delayMs);
    else open.set(response, url);
    response.once("close", () => open.delete(response));
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  return {
    port: (server.address() as AddressInfo).port,
    get requests() {
      return requests;
    },
    waiting: (path) => waitingFor(path).length,
    recover(path) {
      for (const response of waitingFor(path)) {
        open.delete(response);
        response.end("{}");
      }
    },
    close: () => server.close().closeAllConnections(),
  };
}

/** Starts the function as the chart does, with a policy that lets modules reach the API. */
export async function startWithBudget(
  moduleDir: string,
  budget: string,
): Promise<ServerProcess> {
  const policy = join(moduleDir, "egress.cedar");
  await writeFile(policy, POLICY);
  return await startFunction({
    moduleDir,
    cacheDir: join(moduleDir, "cache"),
    flags: [
      `--memory-budget=${budget}`,
      `--sandbox-policy-file=${policy}`,
      "--trust-cache-dir",
    ],
  });
}

/**
 * Writes a module's manifest, which grants requests to the API, and returns its file name. Modules do not share one,
 * because the server refuses a file that is rewritten while it reads it.
 */
export async function writeManifest(
  moduleDir: string,
  name: string,
  abi: 1 | 2,
  { port }: Pick<Api, "port">,
): Promise<string> {
  const rule = { host: "127.0.0.1", scheme: "http", port, methods: ["GET"] };
  const manifest = { abi, requires: { egress: { http: [rule] } } };
  const path = `${name}.yaml`;
  await writeFile(join(moduleDir, path), JSON.stringify(manifest));
  return path;
}

/**
 * Writes a module and returns the Input's `module` for it. For a request of at most 400 bytes, such as
 * {@link warmUpRequest}, it returns at once.
 */
export async function writeStep(
  moduleDir: string,
  name: string,
  behaviour: Behaviour,
  api: Pick<Api, "port">,
): Promise<Readonly<Record<string, Json>>> {
  const { get, memoryMb = 0, then = "return" } = behaviour;
  const { minRequestBytes = 0, responseBytes = 0 } = behaviour;
  const http = JSON.stringify({ url: `http://127.0.0.1:${api.port}${get}` });
  const wasm = await parse(`(module
    (import "wasmfn" "http" (func $http (param i32 i32) (result i64)))
    (import "wasmfn" "log" (func $log (param i32 i32 i32)))
    (import "wasi_snapshot_preview1" "poll_oneoff" (func $poll (param i32 i32 i32 i32) (result i32)))
    (memory (export "memory") 1)
    (data (i32.const 640) "{\\"msg\\":\\"line\\"}")
    (data (i32.const 768) ${JSON.stringify(http)})
    (func $alloc (export "wasmfn_alloc") (param $size i32) (result i32)
      (i32.shl (memory.grow (i32.add (i32.shr_u (local.get $size) (i32.const 16)) (i32.const 1))) (i32.const 16)))
    (func (export "wasmfn_run") (param i32) (param $size i32) (result i64)
      (local $count i32)
      (if (i32.le_u (local.get $size) (i32.const 400)) (then (return (i64.const 0))))
      (block $grown (loop $grow
        (br_if $grown (i32.lt_u (local.get $size) (i32.const ${minRequestBytes})))
        (br_if $grown (i32.ge_u (local.get $count) (i32.const ${memoryMb})))
        (local.set $count (i32.add (local.get $count) (i32.const 1)))
        (br_if $grow (i32.ne (memory.grow (i32.const 16)) (i32.const -1)))))
      ${get === undefined ? "" : `(drop (call $http (i32.const 768) (i32.const ${http.length})))`}
      ${ENDINGS[then]}
      ${responseBytes === 0 ? "(i64.const 0)" : returnPadding(responseBytes)}))`);
  const path = `${name}.wasm`;
  await writeFile(join(moduleDir, path), wasm);
  if (get === undefined) return { path };
  return { path, manifestPath: await writeManifest(moduleDir, name, 1, api) };
}

/** Instructions that return a response with `meta` and one unknown field of this many zeros. */
function returnPadding(bytes: number): string {
  const header = [...META, UNKNOWN_FIELD_TAG, ...leb128(bytes)];
  const total = header.length + bytes;
  const stores = header.map(
    (byte, offset) =>
      `(i32.store8 offset=${offset} (local.get $count) (i32.const ${byte}))`,
  );
  return `(local.set $count (call $alloc (i32.const ${total})))
    ${stores.join(" ")}
    (i64.or (i64.shl (i64.extend_i32_u (local.get $count)) (i64.const 32)) (i64.const ${total}))`;
}

/** A request of at least `sizeBytes` for a step. */
export function stepRequest(
  module: Readonly<Record<string, Json>>,
  sizeBytes = 1_000,
  config?: Json,
): Uint8Array {
  const observed = smallState({ padding: "x".repeat(sizeBytes) });
  return runFunctionRequest({
    modulePath: "",
    module,
    observed,
    ...(config && { config }),
  });
}

/** A request that only loads a module of {@link writeStep}. */
export function warmUpRequest(
  module: Readonly<Record<string, Json>>,
): Uint8Array {
  const state = new Uint8Array();
  return runFunctionRequest({
    modulePath: "",
    module,
    observed: state,
    desired: state,
  });
}
