/**
 * Every file that grants trust. Each function prepares a directory, and returns:
 *
 * - `file` and its `text`, which contains the `entry` to withdraw;
 * - the server's `flags`, starting with the one that names the file, and its `env`;
 * - `trusts` and `servesOthers`, which call a server with and without a need for the entry.
 */
import { generateKeyPairSync, randomUUID } from "node:crypto";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import { credentials } from "@grpc/grpc-js";
import { expect, vi } from "vitest";
import { stringify } from "yaml";

import { wiki } from "../admission/signed-manifests/documents.js";
import { createSigner } from "../admission/signed-manifests/signing.js";
import { attachTo, REPOSITORY } from "../loader/signatures/signed-module.js";
import {
  newKey,
  signedBundle,
  statementFor,
} from "../loader/signatures/signing.js";
import { startSigstore } from "../loader/signatures/sigstore.js";
import { cannedModule } from "../support/canned-module.js";
import { assembleText, guest } from "../support/guests.js";
import { createCertificateAuthorities } from "../support/harness/certificates.js";
import { runCli } from "../support/harness/command.js";
import { startDockerRegistry } from "../support/harness/registry/docker-registry.js";
import { startScriptedRegistry } from "../support/harness/registry/scripted-registry.js";
import { connect } from "../support/harness/steps.js";

export const TRUST_FILES = {
  "--sandbox-policy-file": policy,
  "--cosign-key": cosignKeys,
  "--cosign-trusted-root": trustedRoot,
  "--compiled-code-public-key": compiledCodeKeys,
  "--signed-manifest-keys": signedManifestKeys,
  "ca.crt": clientCas,
  "--registry-ca": registryCas,
  "--egress-ca": egressCas,
  SSL_CERT_FILE: systemCas,
  "Docker config": dockerConfig,
};

const HELLO = await guest("v1/hello");
const CACHED = { responseCache: { maxAge: "1h" } };

/** Whether a step succeeds, on a new connection. */
async function runs(server, step, ...connection) {
  const caller = connect(server.address, ...connection);
  const { messages } = await caller.call(step).finally(() => caller.close());
  return !messages.some((message) => message.startsWith("FATAL"));
}

const running = (step) => (server) => runs(server, step);
const ociStep = (ref) => ({ module: { type: "OCI", oci: { ref } } });
const pemOf = ({ publicKey }) =>
  publicKey.export({ type: "spki", format: "pem" });
const permit = (action, condition = "") =>
  `permit (principal, action == Action::"${action}", resource)${condition};\n`;

function write(dir, name, content) {
  writeFileSync(join(dir, name), content);
  return join(dir, name);
}

/** A registry whose `publish` adds a module under a new digest. */
async function openRegistry(cleanUp, options = {}) {
  const registry = await startScriptedRegistry(options);
  cleanUp(() => registry.stop());
  function publish(requires = {}, wasm = HELLO) {
    const manifest = JSON.stringify({
      abi: 1,
      description: randomUUID(),
      requires,
    });
    const { manifestDigest } = registry.addModule(REPOSITORY, {
      wasm,
      manifest,
    });
    const ref = `${registry.authority}/${REPOSITORY}@${manifestDigest}`;
    return { ...ociStep(ref), digest: manifestDigest };
  }
  return { ...registry, publish };
}

/** A bundle of two CAs, and a certificate from each. */
function caBundle(dir) {
  const maker = createCertificateAuthorities();
  const other = maker.authority("other");
  const entry = maker.authority("withdrawn");
  const leafOf = (authority) =>
    maker.leaf({ authority, altNames: "DNS:localhost" });
  return {
    file: join(dir, "ca.crt"),
    text: other + entry,
    entry,
    withdrawnLeaf: leafOf("withdrawn"),
    otherLeaf: leafOf("other"),
  };
}

async function policy(dir, cleanUp) {
  const { publish } = await openRegistry(cleanUp);
  const file = join(dir, "policy.cedar");
  const entry = permit("spendCredential");
  return {
    file,
    // Without the entry, this is the chart's default.
    text: `// No grants.\n${entry}`,
    entry,
    marker: "//",
    flags: ["--sandbox-policy-file", file],
    trusts: running({
      ...publish({ credentials: ["api"] }),
      ...CACHED,
      credentials: { api: { token: "hunter2" } },
    }),
    servesOthers: running(publish()),
  };
}

async function cosignKeys(dir, cleanUp) {
  const registry = await openRegistry(cleanUp);
  const [withdrawn, other] = [newKey(), newKey()];
  function signedWith(key) {
    const step = registry.publish();
    attachTo(registry, step.digest, signedBundle(step.digest, key).text);
    return running({ ...step, ...CACHED });
  }
  const file = join(dir, "cosign.pub");
  return {
    file,
    text: pemOf(withdrawn) + pemOf(other),
    entry: pemOf(withdrawn),
    flags: ["--cosign-key", file],
    trusts: signedWith(withdrawn),
    servesOthers: signedWith(other),
  };
}

async function trustedRoot(dir, cleanUp) {
  const registry = await openRegistry(cleanUp);
  const [withdrawn, other] = [await startSigstore(), await startSigstore()];
  async function signedWith(sigstore) {
    const step = registry.publish();
    const signer = {
      issuer: "https://issuer.test",
      identity: "https://ci.test/a",
    };
    const bundle = await sigstore.sign(statementFor(step.digest), signer);
    attachTo(registry, step.digest, JSON.stringify(bundle));
    return running(step);
  }
  const root = { ...other.trustedRoot };
  for (const list of ["certificateAuthorities", "ctlogs", "tlogs"])
    root[list] = [...withdrawn.trustedRoot[list], ...other.trustedRoot[list]];
  const file = join(dir, "trusted_root.json");
  const rules = permit("requireSignature") + permit("trustSigner");
  const policyFile = write(dir, "policy.cedar", rules);
  return {
    file,
    text: JSON.stringify(root),
    entry: `${JSON.stringify(root.certificateAuthorities[0])},`,
    flags: ["--cosign-trusted-root", file, "--sandbox-policy-file", policyFile],
    trusts: await signedWith(withdrawn),
    servesOthers: await signedWith(other),
  };
}

async function compiledCodeKeys(dir, cleanUp) {
  const registry = await startDockerRegistry();
  cleanUp(() => registry.stop());
  const key = generateKeyPairSync("ed25519");
  const privatePem = key.privateKey.export({ type: "pkcs8", format: "pem" });
  const keyFile = write(dir, "ci.pem", privatePem);
  let step;
  const earlierRejections = new Map();
  const rejectionsOf = (server) =>
    server.count("precompiled code was rejected; compiling locally");
  const hasRejected = (server) =>
    rejectionsOf(server) > (earlierRejections.get(server) ?? 0);

  /** A server that has compiled a module keeps its own code, so each withdrawal needs a new module. */
  async function publish() {
    const name = randomUUID();
    const wasm = await cannedModule({
      results: [{ severity: 3, message: name }],
    });
    const { stdout } = await runCli([
      "module",
      "push",
      write(dir, "module.wasm", wasm),
      `${registry.authority}/${name}:v1`,
      `--compiled-code-key=${keyFile}`,
    ]);
    step = { ...ociStep(stdout.split("\n")[0]), ...CACHED };
  }
  await publish();
  const file = join(dir, "ci.pub");
  return {
    file,
    // The only key is withdrawn.
    text: `# CI\n${pemOf(key)}`,
    entry: pemOf(key),
    flags: ["--compiled-code-public-key", file],
    async trusts(server) {
      expect(await runs(server, step)).toBe(true);
      return !hasRejected(server);
    },
    servesOthers: running((await openRegistry(cleanUp)).publish()),
    async afterRestore(server) {
      const reloads = () =>
        server.count("reloaded the public keys for precompiled code");
      const before = reloads();
      if (hasRejected(server)) await publish();
      earlierRejections.set(server, rejectionsOf(server));
      await vi.waitUntil(() => reloads() > before, { timeout: 120_000 });
    },
  };
}

function signedManifestKeys(dir) {
  mkdirSync(join(dir, "inbox"));
  function declare(name) {
    const signer = createSigner(name);
    const path = `${name}.wasm`;
    const endpoint = {
      name: "run",
      service: "backend",
      api: "wasm",
      address: `path:${path}`,
    };
    const manifest = {
      ...wiki,
      binding: name,
      alias: name,
      endpoints: [endpoint],
    };
    write(dir, path, HELLO);
    write(dir, `inbox/${name}.signed.codefly.yaml`, signer.sign(manifest));
    return {
      entry: stringify([
        { id: name, domains: ["obin"], publicKey: signer.publicPem },
      ]),
      runs: running({ module: { type: "Path", path }, ...CACHED }),
    };
  }
  const [withdrawn, other] = [declare("withdrawn"), declare("other")];
  const file = join(dir, "keys.yaml");
  return {
    file,
    text: other.entry + withdrawn.entry,
    entry: withdrawn.entry,
    flags: [
      "--signed-manifest-keys",
      file,
      "--signed-manifests=enforce",
      `--host-coordinate=${wiki.host.coordinate}`,
      `--signed-manifest-dir=${dir}/inbox`,
      `--signed-manifest-state-dir=${dir}/state`,
      `--module-dir=${dir}`,
    ],
    trusts: withdrawn.runs,
    servesOthers: other.runs,
  };
}

async function clientCas(dir, cleanUp) {
  const bundle = caBundle(dir);
  write(dir, "tls.crt", bundle.otherLeaf.cert);
  write(dir, "tls.key", bundle.otherLeaf.key);
  const step = (await openRegistry(cleanUp)).publish();
  function callingWith({ key, cert }) {
    const files = [bundle.text, key, cert].map((pem) => Buffer.from(pem));
    const options = { "grpc.ssl_target_name_override": "localhost" };
    return (server) =>
      runs(server, step, credentials.createSsl(...files), options).catch(
        () => false,
      );
  }
  return {
    ...bundle,
    flags: ["--tls-certs-dir", dir],
    trusts: callingWith(bundle.withdrawnLeaf),
    servesOthers: callingWith(bundle.otherLeaf),
  };
}

async function registryCas(dir, cleanUp) {
  const bundle = caBundle(dir);
  async function pullingFrom(tls) {
    const { publish } = await openRegistry(cleanUp, { tls });
    // A cached module would need no connection.
    return (server) => runs(server, publish());
  }
  return {
    ...bundle,
    flags: ["--registry-ca", `localhost=${bundle.file}`],
    trusts: await pullingFrom(bundle.withdrawnLeaf),
    servesOthers: await pullingFrom(bundle.otherLeaf),
  };
}

async function systemCas(dir, cleanUp) {
  const subject = await registryCas(dir, cleanUp);
  // A registry on loopback uses TLS only if it has a CA of its own.
  const unrelated = createCertificateAuthorities().authority("unrelated");
  return {
    ...subject,
    flags: [
      "--registry-ca",
      `localhost=${write(dir, "unrelated.crt", unrelated)}`,
    ],
    env: { SSL_CERT_FILE: subject.file },
    servesOthers: running((await openRegistry(cleanUp)).publish()),
  };
}

async function egressCas(dir, cleanUp) {
  const bundle = caBundle(dir);
  const { publish } = await openRegistry(cleanUp);
  async function calling(tls) {
    const { requests, url } = await openRegistry(cleanUp, { tls });
    const rule = {
      host: "localhost",
      port: Number(new URL(url).port),
      methods: ["GET"],
    };
    const step = publish({ egress: { http: [rule] } }, await httpModule(url));
    return async (server) => {
      const before = requests.length;
      await runs(server, step);
      return requests.length > before;
    };
  }
  const rules =
    permit("grantEgress") +
    permit("dialAddress", " when { context.ip.isLoopback() }");
  const policyFile = write(dir, "policy.cedar", rules);
  return {
    ...bundle,
    flags: ["--egress-ca", bundle.file, "--sandbox-policy-file", policyFile],
    trusts: await calling(bundle.withdrawnLeaf),
    servesOthers: await calling(bundle.otherLeaf),
  };
}

function httpModule(url) {
  const request = JSON.stringify({ url });
  return assembleText(`(module
    (import "wasmfn" "http" (func $http (param i32 i32) (result i64)))
    (memory (export "memory") 1)
    (data (i32.const 16) ${JSON.stringify(request)})
    (func (export "wasmfn_alloc") (param i32) (result i32) (i32.const 4096))
    (func (export "wasmfn_run") (param i32 i32) (result i64)
      (drop (call $http (i32.const 16) (i32.const ${request.length})))
      (i64.const 0)))`);
}

async function dockerConfig(dir, cleanUp) {
  const login = { username: "reader", password: "hunter2" };
  const registry = await openRegistry(cleanUp);
  registry.requireBasic(login);
  const entry = `"${registry.authority}": ${JSON.stringify(login)}\n`;
  return {
    file: join(dir, "config.json"),
    text: `{"auths": {\n${entry}}}\n`,
    entry,
    flags: [],
    env: { DOCKER_CONFIG: dir },
    trusts: running({ ...registry.publish(), ...CACHED }),
    servesOthers: running((await openRegistry(cleanUp)).publish()),
  };
}
