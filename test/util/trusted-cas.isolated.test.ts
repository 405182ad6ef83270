import fs from "node:fs";
import { createServer } from "node:https";
import { syncBuiltinESMExports } from "node:module";
import { join } from "node:path";

import {
  afterEach,
  beforeAll,
  describe,
  expect,
  it,
  onTestFinished,
  vi,
} from "vitest";

import { createTransport } from "../../src/loader/transport/undici-transport.js";
import { rule, textOf, useRigs } from "../egress/rig.js";
import { realClock } from "../function/fixtures.js";
import { get, scopeWithoutDeadline } from "../loader/transport/doubles.js";
import { createCertificateAuthorities } from "../support/harness/certificates.js";
import { tempDir } from "../support/harness/workspace.js";

const rigs = useRigs();
let env;
let leaf;

beforeAll(() => {
  const cas = createCertificateAuthorities();
  env = { SSL_CERT_DIR: tempDir() };
  fs.writeFileSync(
    join(env.SSL_CERT_DIR, "ca.pem"),
    cas.authority("corporate"),
  );
  leaf = cas.leaf({
    authority: "corporate",
    altNames: "IP:127.0.0.1,DNS:api.example.com",
  });
});

afterEach(restoreFs);

function serve() {
  return rigs.servers.add(
    createServer(leaf, (_, response) => response.end("ok")),
  );
}

function failWith(method, code) {
  const real = fs[method];
  vi.spyOn(fs, method).mockImplementation((file, ...rest) => {
    if (!file.startsWith(env.SSL_CERT_DIR)) return real(file, ...rest);
    throw Object.assign(new Error(code), { code });
  });
  syncBuiltinESMExports();
}

function restoreFs() {
  vi.restoreAllMocks();
  syncBuiltinESMExports();
}

describe.each([
  ["openSync", "EMFILE"],
  ["readdirSync", "ENFILE"],
])("util/trusted-cas when %s fails with %s on first use", (method, code) => {
  it("fails that registry request, and trusts the CA in the next", async () => {
    const request = get(`https://127.0.0.1:${await serve()}/`);
    const transport = createTransport(
      { insecureHosts: [], registryCas: new Map(), env },
      realClock,
    );
    onTestFinished(() => transport.close());
    const send = () => transport.send(request, scopeWithoutDeadline());

    failWith(method, code);
    const failure = await send().catch((thrown) => thrown);
    restoreFs();

    expect((await send()).status).toBe(200);
    expect(failure.message).toContain(`out of file descriptors (${code})`);
  });

  it("fails that egress request, and trusts the CA in the next", async () => {
    const rules = [rule({ scheme: "https" })];
    const rig = rigs.add(await serve(), { env, rules });
    const send = async () =>
      textOf(await rig.send({ url: "https://api.example.com/" }));

    failWith(method, code);
    const failure = await send();
    restoreFs();

    expect(await send()).toBe("ok");
    expect(failure).toContain(code);
  });
});
