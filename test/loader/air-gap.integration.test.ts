import { execFile } from "node:child_process";
import { generateKeyPairSync } from "node:crypto";
import { writeFileSync } from "node:fs";
import { request } from "node:http";
import { join } from "node:path";
import { promisify } from "node:util";

import { afterAll, beforeAll, describe, expect, it } from "vitest";

import {
  type DockerRegistry,
  startDockerRegistry,
} from "../support/harness/registry/docker-registry.js";
import {
  publishSigned,
  signedRepositories,
} from "../support/harness/registry/signed-repository.js";
import { missingTool } from "../support/tools.js";
import { createServers } from "./transport/servers.js";
import { usePrograms } from "../support/harness/programs.js";
import { PROGRAM } from "../support/harness/command.js";

const USED = "using precompiled code";
const signed = signedRepositories();
const isSkipped = (["docker-registry", "oras", "skopeo"] as const).some(
  missingTool,
);

/** Copies a signed module and its precompiled code with the commands from docs/air-gapped.md. */
describe.skipIf(isSkipped)("loader/air-gap", () => {
  const programs = usePrograms("suite");
  const servers = createServers();
  const at = (name: string) => join(programs.dir(), name);
  let outside: DockerRegistry;
  let inside: DockerRegistry;

  const run = (command: string, ...args: string[]) =>
    promisify(execFile)(command, args, {
      cwd: programs.dir(),
      env: { PATH: process.env["PATH"], HOME: programs.dir() },
    });

  beforeAll(async () => {
    [outside, inside] = await Promise.all([
      startDockerRegistry(),
      startDockerRegistry(),
    ]);
    const { privateKey, publicKey } = generateKeyPairSync("ed25519");
    writeFileSync(
      at("code.pem"),
      privateKey.export({ type: "pkcs8", format: "pem" }),
    );
    writeFileSync(
      at("code.pub"),
      publicKey.export({ type: "spki", format: "pem" }),
    );
    const keys = [...signed.values()].map((one) => one.publicKey);
    writeFileSync(at("cosign.pub"), keys.join(""));
  });
  afterAll(() => Promise.all([outside.stop(), inside.stop(), servers.close()]));

  /** Publishes a cosign fixture with precompiled code, and returns its digest. */
  async function publish(
    fixture: string,
    repository: string,
    via = outside.authority,
  ) {
    const module = signed.get(fixture);
    if (module === undefined) throw new Error(`no fixture ${fixture}`);
    await publishSigned(outside.authority, repository, module);
    await run(
      process.execPath,
      PROGRAM,
      "module",
      "compile",
      `${via}/${repository}@${module.subject}`,
      "--compiled-code-key",
      "code.pem",
    );
    return module.subject;
  }

  async function serve(ref: string, ...flags: string[]) {
    const program = await programs.start([
      "--cosign-key",
      at("cosign.pub"),
      "--compiled-code-public-key",
      at("code.pub"),
      "--cache-dir",
      at(crypto.randomUUID()),
      ...flags,
    ]);
    const { messages } = await program.call({
      module: { type: "OCI", oci: { ref } },
    });
    await program.stop();
    return { messages, usedCode: program.lines(USED).length === 1 };
  }
  const COMPLETE = { messages: ["hello world"], usedCode: true };

  it.each([
    ["p256", "cosign 3"],
    ["v2-p256", "cosign 2"],
  ])(
    "oras cp -r through an OCI layout keeps a $1 signature and the precompiled code",
    async (name) => {
      const digest = await publish(name, name);
      const sigTag = `${digest.replace(":", "-")}.sig`;
      const source = `${outside.authority}/${name}`;
      const target = `${inside.authority}/mirror/${name}`;

      for (const tag of name === "p256" ? ["v1"] : ["v1", sigTag]) {
        await run(
          "oras",
          "cp",
          "-r",
          "--from-plain-http",
          `${source}:${tag}`,
          "--to-oci-layout",
          `${name}:${tag}`,
        );
        await run(
          "oras",
          "cp",
          "-r",
          "--from-oci-layout",
          `${name}:${tag}`,
          "--to-plain-http",
          `${target}:${tag}`,
        );
      }

      expect(
        await serve(
          `${source}@${digest}`,
          "--registry-mirror",
          `${outside.authority}=${inside.authority}/mirror`,
          "--registry-mirror-only",
        ),
      ).toEqual(COMPLETE);
    },
  );

  it("skopeo sync keeps the signature and precompiled code", async () => {
    const digest = await publish("p256", "synced");

    await run(
      "skopeo",
      "sync",
      "--all",
      "--src",
      "docker",
      "--dest",
      "docker",
      "--src-tls-verify=false",
      "--dest-tls-verify=false",
      "--insecure-policy",
      `${outside.authority}/synced`,
      inside.authority,
    );

    expect(await serve(`${inside.authority}/synced@${digest}`)).toEqual(
      COMPLETE,
    );
  });

  it("refuses a copy without its signature, and suggests the right copy command", async () => {
    const digest = await publish("p256", "bare");

    await run(
      "oras",
      "cp",
      "--from-plain-http",
      "--to-plain-http",
      `${outside.authority}/bare:v1`,
      `${inside.authority}/bare:v1`,
    );

    const { messages } = await serve(`${inside.authority}/bare@${digest}`);
    expect(messages).toEqual([expect.stringContaining("`oras cp -r`")]);
  });

  it.each([401, 501])(
    "publishes and finds precompiled code when the referrers API returns %i",
    async (status) => {
      const port = await servers.http((incoming, response) => {
        const { headers, method, url: path = "" } = incoming;
        if (path.includes("/referrers/"))
          return void response.writeHead(status).end();
        const upstream = {
          host: "127.0.0.1",
          port: outside.port,
          headers,
          method,
          path,
        };
        incoming.pipe(
          request(upstream, (upstreamResponse) =>
            upstreamResponse.pipe(
              response.writeHead(
                upstreamResponse.statusCode ?? 502,
                upstreamResponse.headers,
              ),
            ),
          ),
        );
      });
      const front = `127.0.0.1:${port}`;

      const digest = await publish("p256", `status-${status}`, front);

      expect(await serve(`${front}/status-${status}@${digest}`)).toEqual(
        COMPLETE,
      );
    },
  );
});
