import { spawnSync } from "node:child_process";
import { generateKeyPairSync } from "node:crypto";
import { mkdir, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { fileURLToPath } from "node:url";

import {
  createGate,
  openPresence,
  readSignedManifest,
  signManifest,
} from "../../src/admission/signed-manifests/index.js";
import { silentLogger } from "../../src/runtime/noop.js";
import { createSourceParsers } from "../../src/loader/reference/index.js";
import type { ModuleSource } from "../../src/common/ports.js";
import type { Bench, Case } from "../bench.js";
import { formatRatio, formatUs, checkTarget, type Row } from "../table.js";

const MANIFESTS = 1_000;
const FILES = 150;
const program = fileURLToPath(new URL("../../dist/main.js", import.meta.url));

/** The cost of signed module manifests at startup, per request and in a CI pipeline. */
export const presence: Case = {
  name: "presence",
  async run(bench) {
    const dir = join(bench.workDir, "presence");
    const { paths, keysFile, inboxDir } = await writeManifests(dir);
    const open = () =>
      openPresence({
        coordinate: "bench",
        reservedAliases: [],
        keysFile,
        inboxDir,
        stateDir: join(dir, "state"),
        writes: true,
        moduleDir: null,
        parsers,
        logger: silentLogger,
        onStates: () => undefined,
      });
    // The first open writes the state records.
    (await open()).close();
    const startedAtMs = performance.now();
    const host = await open();
    const startUs = (performance.now() - startedAtMs) * 1_000;
    const gateUs = timeGate(host);
    host.close();
    const files = paths.slice(0, FILES);
    return [
      row(
        `${String(MANIFESTS)} signed manifests, load time`,
        startUs,
        1_000_000,
      ),
      row("signed manifest check per request", gateUs, 10),
      row(
        `manifest validate of ${String(FILES)} files`,
        timeProgram(["validate", ...files]),
        2_000_000,
      ),
      startRow(bench, files),
    ];
  },
};

const parsers = createSourceParsers({
  insecureHosts: [],
  registryCas: new Map(),
  tokenServers: new Map(),
});

function row(measurement: string, us: number, limit: number): Row {
  const target = checkTarget(us, { kind: "at-most", limit, unit: "µs" });
  return {
    measurement,
    result: formatUs(us),
    baseline: "",
    comparison: "",
    target,
  };
}

/** The median duration of `manifest digest`, which a CI pipeline runs often. */
function startRow({ quick }: Bench, [file = ""]: readonly string[]): Row {
  const runs = quick ? 3 : 10;
  const medianUs = (argv: readonly string[]) => {
    const times = Array.from({ length: runs }, () => timeNode(argv));
    return times.sort((a, b) => a - b)[Math.floor(runs / 2)] ?? 0;
  };
  const resultUs = medianUs([program, "manifest", "digest", file]);
  const baselineUs = medianUs(["--eval", "0"]);
  return {
    measurement: "manifest digest, whole command",
    result: formatUs(resultUs),
    baseline: `node --eval 0 ${formatUs(baselineUs)}`,
    comparison: formatRatio(resultUs / baselineUs),
    target: checkTarget(resultUs / baselineUs, {
      kind: "at-most",
      limit: 3,
      unit: "×",
    }),
  };
}

function timeProgram(argv: readonly string[]): number {
  return timeNode([program, "manifest", ...argv]);
}

function timeNode(argv: readonly string[]): number {
  const startedAtMs = performance.now();
  const { status } = spawnSync(process.execPath, argv, { stdio: "pipe" });
  if (status !== 0) throw new Error(`exit code ${String(status)}`);
  return (performance.now() - startedAtMs) * 1_000;
}

function timeGate(host: Awaited<ReturnType<typeof openPresence>>): number {
  const gate = createGate({
    presence: host,
    audit: null,
    onDecided: () => undefined,
  });
  const ref = parsers.parseReference("ghcr.io/example/module-7:v1");
  if (ref.kind === "error") throw new Error(ref.message);
  const source: ModuleSource = {
    type: "OCI",
    ref: ref.value,
    expectedDigest: null,
    credentials: null,
  };
  const calls = 100_000;
  const startedAtMs = performance.now();
  for (let call = 0; call < calls; call++) gate.admit(source, silentLogger);
  return ((performance.now() - startedAtMs) * 1_000) / calls;
}

async function writeManifests(dir: string) {
  const inboxDir = join(dir, "inbox");
  await mkdir(inboxDir, { recursive: true });
  await mkdir(join(dir, "state"));
  const { privateKey, publicKey } = generateKeyPairSync("ed25519");
  const keysFile = join(dir, "keys.yaml");
  const pem = publicKey.export({ type: "spki", format: "pem" });
  const key = { id: "bench", domains: ["bench"], publicKey: pem };
  await writeFile(keysFile, JSON.stringify([key]));
  const paths: string[] = [];
  for (let number = 0; number < MANIFESTS; number++) {
    const document = Buffer.from(JSON.stringify(manifest(number)));
    const path = join(dir, `${String(number)}.yaml`);
    await writeFile(path, document);
    paths.push(path);
    const signed = signManifest(
      readSignedManifest(document),
      privateKey,
      "bench",
    );
    await writeFile(join(inboxDir, `${String(number)}.signed`), signed);
  }
  return { paths, keysFile, inboxDir };
}

function manifest(number: number) {
  const name = `module-${String(number)}`;
  const address = `oci://ghcr.io/example/${name}`;
  return {
    schema: "codefly/module-manifest/v1",
    binding: name,
    alias: name,
    kind: "module",
    generation: 1,
    host: { coordinate: "bench", domain: "bench" },
    release: { publisher: "bench", name, version: "1.0.0" },
    workloads: [{ service: "run", container: "run" }],
    endpoints: [{ name: "run", service: "run", api: "wasm", address }],
  };
}
