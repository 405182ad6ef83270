/**
 * Signs modules with the `cosign` on the PATH, and dumps the registry to test/fixtures/cosign/,
 * because the tests run without cosign. Needs docker-registry and the built program, but no
 * network:
 *
 * `npx tsx scripts/sign-fixtures.ts [name…]`
 *
 * Each file is named after its signing method; cosign 2 and 3 produce different formats. Every run
 * generates new keys and discards the private ones.
 */
import { spawnSync } from "node:child_process";
import { generateKeyPairSync } from "node:crypto";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";

import { startDockerRegistry } from "../test/support/harness/registry/docker-registry.js";
import { guest } from "../test/support/guests.js";
import type { SignedRepository } from "../test/support/harness/registry/signed-repository.js";

/** The references in an OCI manifest or index. */
interface Manifest {
  readonly manifests?: readonly { readonly digest: string }[];
  readonly config?: { readonly digest: string };
  readonly layers?: readonly { readonly digest: string }[];
}

type Sign = (ref: string) => void;

const REFERRER = ["--registry-referrers-mode", "oci-1-1"];

const program = fileURLToPath(new URL("../dist/main.js", import.meta.url));
const out = fileURLToPath(new URL("../test/fixtures/cosign", import.meta.url));
const dir = mkdtempSync(join(tmpdir(), "sign-fixtures-"));
const wanted = process.argv.slice(2);
const registry = await startDockerRegistry();
try {
  // Some distributions' builds report "devel".
  const madeBy =
    process.env["COSIGN_VERSION"] ??
    /GitVersion:\s+v([\d.]+)/u.exec(run("cosign", "version"))?.[1];
  if (madeBy === undefined)
    throw new Error("cosign does not report its version: set COSIGN_VERSION");
  const keys = makeKeys();
  const module = join(dir, "module.wasm");
  writeFileSync(module, await guest("v1/hello"));
  mkdirSync(out, { recursive: true });
  const ways = madeBy.startsWith("2.") ? signingsOfV2(madeBy) : signingsOfV3();
  for (const [name, sign] of Object.entries(ways)) {
    if (wanted.length > 0 && !wanted.includes(name)) continue;
    const tagged = `${registry.authority}/${name}:v1`;
    run(process.execPath, program, "module", "push", module, tagged);
    const subject = await digestOf(name, "v1");
    sign(`${registry.authority}/${name}@${subject}`);
    if (!name.endsWith("attested")) verify(name, subject);
    const publicKey = keys.get(/p256|p384|rsa/u.exec(name)?.[0] ?? "") ?? "";
    const held = await readRepository(name);
    const signed: SignedRepository = { madeBy, publicKey, subject, ...held };
    const text = JSON.stringify(signed, null, 2);
    writeFileSync(join(out, `${name}.json`), `${text}\n`);
  }
} finally {
  await registry.stop();
  rmSync(dir, { recursive: true });
}

function signingsOfV3(): Record<string, Sign> {
  run("cosign", "signing-config", "create", "--out", "none.json");
  const bundle = ["--signing-config", "none.json"];
  const sigTag = [
    "--new-bundle-format=false",
    "--use-signing-config=false",
    "--tlog-upload=false",
  ];
  const sign = (key: string, flags: readonly string[]) => (ref: string) =>
    cosign("sign", key, ref, flags);
  const attest: Sign = (ref) => {
    writeFileSync(join(dir, "provenance.json"), "{}");
    const predicate = ["--type", "custom", "--predicate", "provenance.json"];
    cosign("attest", "p256", ref, [...bundle, ...predicate]);
  };
  return {
    p256: sign("p256", bundle),
    p384: sign("p384", bundle),
    rsa: sign("rsa", bundle),
    "p256-sig-tag": sign("p256", sigTag),
    "p384-sig-tag": sign("p384", sigTag),
    "p256-annotations": sign("p256", [...bundle, "--annotations", "team=a"]),
    "p256-referrer": sign("p256", [...sigTag, ...REFERRER]),
    "p256-attested": attest,
    "p256-attested-and-signed"(ref) {
      attest(ref);
      sign("p256", bundle)(ref);
    },
  };
}

function signingsOfV2(version: string): Record<string, Sign> {
  const sign =
    (key: string, ...flags: readonly string[]) =>
    (ref: string) =>
      cosign("sign", key, ref, ["--tlog-upload=false", ...flags]);
  // Up to 2.5, cosign hashes with SHA-256 whatever the key.
  const p384 = /^2\.[0-5]\./u.test(version) ? "v2-p384-sha256" : "v2-p384";
  return {
    "v2-p256": sign("p256"),
    [p384]: sign("p384"),
    "v2-rsa": sign("rsa"),
    "v2-p256-referrer": sign("p256", ...REFERRER),
    "v2-p256-options": sign(
      "p256",
      "--recursive",
      "--record-creation-timestamp",
      "--annotations",
      "team=a",
      "--sign-container-identity",
      "a.test/b",
    ),
    "v2-p256-certificate"(ref) {
      run(
        "openssl",
        "req",
        "-x509",
        "-key",
        "p256.pem",
        "-subj",
        "/CN=signer",
        "-out",
        "signer.crt",
      );
      sign("p256", "--certificate", "signer.crt")(ref);
    },
    "v2-p256-payload"(ref) {
      const Image = { "Docker-manifest-digest": ref.split("@")[1] };
      const Critical = { Image, Type: "cosign container signature" };
      writeFileSync(join(dir, "payload.json"), JSON.stringify({ Critical }));
      sign("p256", "--payload", "payload.json")(ref);
    },
  };
}

/** A fixture is only written if cosign itself accepts it. */
function verify(name: string, digest: string): void {
  const key = /p256|p384|rsa/u.exec(name)?.[0] ?? "";
  run(
    "cosign",
    "verify",
    "--key",
    `${key}.pub`,
    "--allow-http-registry",
    "--insecure-ignore-tlog",
    ...(name.endsWith("referrer") ? ["--experimental-oci11"] : []),
    `${registry.authority}/${name}@${digest}`,
  );
}

function cosign(
  what: string,
  key: string,
  ref: string,
  flags: readonly string[],
): void {
  run(
    "cosign",
    what,
    "--key",
    `${key}.key`,
    "--allow-http-registry",
    "--yes",
    ...flags,
    ref,
  );
}

/** @returns the public keys, in PEM */
function makeKeys(): ReadonlyMap<string, string> {
  const pairs = {
    p256: generateKeyPairSync("ec", { namedCurve: "P-256" }),
    p384: generateKeyPairSync("ec", { namedCurve: "P-384" }),
    rsa: generateKeyPairSync("rsa", { modulusLength: 2048 }),
  };
  const publicKeys = new Map<string, string>();
  for (const [name, { privateKey, publicKey }] of Object.entries(pairs)) {
    const pem = privateKey.export({ type: "pkcs8", format: "pem" });
    writeFileSync(join(dir, `${name}.pem`), pem);
    run(
      "cosign",
      "import-key-pair",
      "--key",
      `${name}.pem`,
      "--output-key-prefix",
      name,
    );
    const spki = publicKey.export({ type: "spki", format: "pem" });
    publicKeys.set(name, spki);
  }
  return publicKeys;
}

async function readRepository(
  name: string,
): Promise<Pick<SignedRepository, "tags" | "manifests" | "blobs">> {
  const tags: Record<string, string> = {};
  const manifests: Record<string, string> = {};
  const blobs: Record<string, string> = {};
  async function take(digest: string): Promise<void> {
    const text = (await get(name, `manifests/${digest}`)).toString();
    manifests[digest] = text;
    const manifest = JSON.parse(text) as Manifest;
    for (const each of manifest.manifests ?? []) await take(each.digest);
    for (const blob of [manifest.config ?? [], manifest.layers ?? []].flat())
      blobs[blob.digest] ??= (await get(name, `blobs/${blob.digest}`)).toString(
        "base64",
      );
  }
  const list = JSON.parse((await get(name, "tags/list")).toString()) as {
    tags: readonly string[];
  };
  for (const tag of list.tags) {
    const digest = await digestOf(name, tag);
    tags[tag] = digest;
    await take(digest);
  }
  return { tags, manifests, blobs };
}

async function digestOf(repository: string, tag: string): Promise<string> {
  const response = await ask(repository, `manifests/${tag}`);
  return response.headers.get("docker-content-digest") ?? "";
}

async function get(repository: string, path: string): Promise<Buffer> {
  return Buffer.from(await (await ask(repository, path)).arrayBuffer());
}

async function ask(repository: string, path: string): Promise<Response> {
  const url = `http://${registry.authority}/v2/${repository}/${path}`;
  const accept = ["manifest", "index"]
    .map((kind) => `application/vnd.oci.image.${kind}.v1+json`)
    .join(", ");
  const response = await fetch(url, { headers: { accept } });
  if (response.ok) return response;
  throw new Error(`${url}: HTTP ${String(response.status)}`);
}

function run(command: string, ...args: readonly string[]): string {
  const { error, status, stdout, stderr } = spawnSync(command, args, {
    cwd: dir,
    encoding: "utf8",
    env: {
      PATH: process.env["PATH"],
      HOME: dir,
      COSIGN_PASSWORD: "",
      COSIGN_EXPERIMENTAL: args.includes("oci-1-1") ? "1" : "",
    },
  });
  if (error !== undefined) throw error;
  if (status === 0) return stdout;
  throw new Error(`${[command, ...args].join(" ")}: ${stderr}`);
}
