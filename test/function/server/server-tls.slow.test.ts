import { once } from "node:events";
import { readFileSync } from "node:fs";
import { connect as connectPlainly } from "node:net";
import { connect as connectTls } from "node:tls";

import { credentials, status } from "@grpc/grpc-js";
import { describe, expect, it, onTestFinished } from "vitest";

import { missingTool } from "../../support/tools.js";
import { createCertificateMaker } from "../../support/harness/crossplane-certificates.js";
import { requestBytes } from "../fixtures.js";
import { call, clientOf, decode, echoEngine, failure, serve } from "./grpc.js";

describe.skipIf(missingTool("openssl"))(
  "function/server/server with TLS",
  () => {
    /**
     * Starts a server with Crossplane-style certificates, and returns it with the client's PEM files.
     */
    async function serveWithTls() {
      const maker = createCertificateMaker();
      onTestFinished(() => maker.remove());
      maker.authority("ca");
      maker.leaf({ name: "tls", authority: "ca", usage: "serverAuth" });
      const { cert, key } = maker.leaf({
        name: "client",
        authority: "ca",
        usage: "clientAuth",
      });
      return {
        server: await serve(echoEngine(), { tlsCertsDir: maker.directory }),
        ca: readFileSync(`${maker.directory}/ca.crt`),
        cert: readFileSync(cert),
        key: readFileSync(key),
      };
    }

    it("closes a connection whose handshake finishes after the drain began", async () => {
      const { server, cert, key } = await serveWithTls();
      const plain = connectPlainly(
        Number(server.address.split(":").at(-1)),
        "127.0.0.1",
      );
      await once(plain, "connect");
      await server.drain(0);

      const socket = connectTls({
        socket: plain,
        ALPNProtocols: ["h2"],
        rejectUnauthorized: false,
        cert,
        key,
      });
      socket.on("error", () => undefined);
      let receivedBytes = 0;
      socket.on("data", (data: Buffer) => (receivedBytes += data.length));
      await new Promise((resolve) => socket.on("close", resolve));

      expect(receivedBytes).toBe(0);
    });

    it("accepts a Crossplane client certificate, and refuses clients without one", async () => {
      const { server, ca, cert, key } = await serveWithTls();
      // OpenSSL clients cannot verify these certificates; Crossplane's Go client can.
      const lenient = {
        rejectUnauthorized: false,
        checkServerIdentity: () => undefined,
      };
      const withCertificate = credentials.createSsl(ca, key, cert, lenient);
      const without = credentials.createSsl(ca, null, null, lenient);
      // SNI does not allow an IP address.
      const options = { "grpc.ssl_target_name_override": "function-wasm" };

      const response = await call(
        clientOf(server, withCertificate, options),
        requestBytes(),
      );
      const refused = await failure(
        call(clientOf(server, without, options), requestBytes(), {
          deadlineMs: 1500,
        }),
      );
      const plain = await failure(
        call(clientOf(server), requestBytes(), { deadlineMs: 1500 }),
      );

      expect(decode(response).meta?.tag).toBe("a-tag");
      for (const error of [refused, plain]) {
        expect([status.UNAVAILABLE, status.DEADLINE_EXCEEDED]).toContain(
          error.code,
        );
      }
    });
  },
);
