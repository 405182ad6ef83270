import { writeFile } from "node:fs/promises";
import type { IncomingMessage, ServerResponse } from "node:http";
import { createServer as createHttpsServer } from "node:https";
import { join } from "node:path";
import { brotliCompressSync, deflateSync, gzipSync } from "node:zlib";

import { stringify } from "yaml";

import { createCertificateAuthorities } from "./harness/certificates.js";
import { createServers } from "../loader/transport/servers.js";
import { tempDir } from "./harness/workspace.js";

export interface ReceivedRequest {
  readonly method: string;
  /** Path and query. */
  readonly url: string;
  /** By lower-case name, one entry per header line. */
  readonly headers: NodeJS.Dict<string[]>;
  readonly body: Buffer;
}

/**
 * Local HTTP and HTTPS servers, and the configuration that lets a module reach them.
 *
 * | Path                        | Response                                                         |
 * | --------------------------- | ---------------------------------------------------------------- |
 * | `/echo`                     | the request's body; `X-Method`; two `Set-Cookie` headers         |
 * | `/json`                     | `{"greeting":"hello"}`                                           |
 * | `/gzip`                     | the same, compressed although the client did not ask for it      |
 * | `/deflate`, `/br`           | the same, with those encodings                                   |
 * | `/corrupt`                  | the same, labelled as gzip but not compressed                    |
 * | `/negotiate`                | the same, compressed only if the client accepts gzip             |
 * | `/text/<hex>?charset`       | those bytes, a Latin-1 `X-Text` header, and the reason `Fine`    |
 * | `/drip`                     | six bytes, one every 200 ms                                      |
 * | `/stall`                    | one byte of a body that never ends                               |
 * | `/status/<code>`            | that status                                                      |
 * | `/bytes/<count>`            | that many bytes                                                  |
 * | `/redirect?to=<url>&status` | a redirect, 302 by default, that sets the cookie `redirected=1`  |
 * | `/hang`                     | none                                                             |
 */
export interface EgressServers {
  /** Origins that the manifest grants, such as `http://127.0.0.1:1234`. */
  readonly http: string;
  readonly https: string;
  /**
   * An origin that the manifest grants, but whose certificate is from a CA that {@link env} does
   * not trust.
   */
  readonly untrusted: string;
  /** The HTTP server as `localhost`, for which the manifest has no rule. */
  readonly denied: string;
  /** The manifest's `requires` key, as YAML to append to a `wasmfn.yaml`. It does not grant PATCH. */
  readonly requires: string;
  /** A complete manifest, for `module run --manifest`. */
  manifestFile(abi: 1 | 2): string;
  /** The operator policy, for `module run`, `render` and `serve`. */
  readonly flags: readonly string[];
  /** Makes a child process trust {@link https}. For `startFunction`, set it with `vi.stubEnv`. */
  readonly env: { readonly NODE_EXTRA_CA_CERTS: string };
  /** Requests to all servers, in order. Tests may clear it. */
  readonly requests: ReceivedRequest[];
  close(): Promise<void>;
}

const METHODS = ["GET", "HEAD", "POST", "PUT", "DELETE", "OPTIONS"];
const JSON_BODY = '{"greeting":"hello"}';
const POLICY = `
permit (principal, action == Action::"grantEgress", resource);
permit (principal, action == Action::"dialAddress", resource) when { context.ip.isLoopback() };
`;

export async function startEgressServers(): Promise<EgressServers> {
  const requests: ReceivedRequest[] = [];
  const listener = (request: IncomingMessage, response: ServerResponse) => {
    const chunks: Buffer[] = [];
    request.on("data", (chunk: Buffer) => chunks.push(chunk));
    request.on("end", () => {
      const { method = "", url = "", headersDistinct } = request;
      const headers = { ...headersDistinct };
      const received = { method, url, headers, body: Buffer.concat(chunks) };
      requests.push(received);
      respond(received, response);
    });
  };

  const servers = createServers();
  const authorities = createCertificateAuthorities();
  const ca = authorities.authority("trusted");
  authorities.authority("untrusted");
  const listenTls = (authority: string) => {
    const pair = authorities.leaf({ authority, altNames: "IP:127.0.0.1" });
    return servers.add(createHttpsServer(pair, listener));
  };
  const http = await servers.http(listener);
  const https = await listenTls("trusted");
  const untrusted = await listenTls("untrusted");

  const rule = (scheme: string, port: number) => ({
    host: "127.0.0.1",
    scheme,
    port,
    methods: [...METHODS],
  });
  const rules = [
    rule("http", http),
    rule("https", https),
    rule("https", untrusted),
  ];
  const requires = stringify({ requires: { egress: { http: rules } } });

  const dir = tempDir();
  const manifestFile = (abi: number) => join(dir, `wasmfn-abi-${abi}.yaml`);
  await writeFile(join(dir, "ca.crt"), ca);
  await writeFile(join(dir, "operator.cedar"), POLICY);
  for (const abi of [1, 2])
    await writeFile(manifestFile(abi), `abi: ${abi}\n${requires}`);

  return {
    http: `http://127.0.0.1:${http}`,
    https: `https://127.0.0.1:${https}`,
    untrusted: `https://127.0.0.1:${untrusted}`,
    denied: `http://localhost:${http}`,
    requires,
    manifestFile,
    flags: ["--sandbox-policy-file", join(dir, "operator.cedar")],
    env: { NODE_EXTRA_CA_CERTS: join(dir, "ca.crt") },
    requests,
    async close() {
      await servers.close();
    },
  };
}

function respond(request: ReceivedRequest, response: ServerResponse): void {
  const { pathname, searchParams } = new URL(request.url, "http://127.0.0.1");
  const [, route, argument] = pathname.split("/");
  const send = (
    status: number,
    headers: NodeJS.Dict<string | string[]> = {},
    body: string | Buffer = "",
  ) => {
    if (body.length > 0) headers["content-length"] = String(body.length);
    response.writeHead(status, headers).end(body);
  };
  switch (route) {
    case "echo":
      return send(
        200,
        { "x-method": request.method, "set-cookie": ["a=1", "b=2"] },
        request.body,
      );
    case "json":
      return send(200, { "content-type": "application/json" }, JSON_BODY);
    case "gzip":
      return send(200, { "content-encoding": "gzip" }, gzipSync(JSON_BODY));
    case "deflate":
      return send(200, { "content-encoding": route }, deflateSync(JSON_BODY));
    case "br":
      return send(
        200,
        { "content-encoding": route },
        brotliCompressSync(JSON_BODY),
      );
    case "corrupt":
      return send(200, { "content-encoding": "gzip" }, JSON_BODY);
    case "negotiate": {
      const isAccepted = String(request.headers["accept-encoding"]).includes(
        "gzip",
      );
      return respond(
        { ...request, url: isAccepted ? "/gzip" : "/json" },
        response,
      );
    }
    case "text": {
      const bytes = Buffer.from(argument ?? "", "hex");
      const charset = searchParams.get("charset");
      const type =
        charset === null
          ? "application/octet-stream"
          : `text/plain; charset=${charset}`;
      response.statusMessage = "Fine";
      return send(200, { "content-type": type, "x-text": "\xe9" }, bytes);
    }
    case "drip":
      return drip(response, 6);
    case "stall":
      response.write("x");
      return;
    case "status":
      return send(Number(argument));
    case "bytes":
      return send(200, {}, Buffer.alloc(Number(argument), "x"));
    case "redirect":
      return send(Number(searchParams.get("status") ?? 302), {
        location: searchParams.get("to") ?? "/json",
        "set-cookie": "redirected=1",
      });
    case "hang":
      return;
    default:
      return send(404);
  }
}

function drip(response: ServerResponse, bytes: number): void {
  response.write("x");
  if (bytes === 1) response.end();
  else setTimeout(() => drip(response, bytes - 1), 200);
}
