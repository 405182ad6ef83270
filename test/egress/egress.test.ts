import type { IncomingMessage } from "node:http";

import { describe, expect, it } from "vitest";

import { rule, textOf, useRigs } from "./rig.js";

const rigs = useRigs();

async function bodyOf(request: IncomingMessage): Promise<string> {
  const chunks: Buffer[] = [];
  for await (const chunk of request) chunks.push(chunk as Buffer);
  return Buffer.concat(chunks).toString();
}

describe("egress/egress", () => {
  it("sends a normalized request, returns the response and writes an audit line", async () => {
    const rig = await rigs.http(async (request, response) => {
      const { headers, method, url } = request;
      response.writeHead(201, [
        "X-One",
        "caf\u00e9",
        "X-One",
        "two",
        "Keep-Alive",
        "timeout=5",
      ]);
      response.end(
        JSON.stringify({ method, url, headers, body: await bodyOf(request) }),
      );
    });

    const result = await rig.send({
      method: "POST",
      url: "http://API.example.com./v1/./items?q=a%20b#top",
      headers: [
        ["X-Key", "1"],
        ["x-key", "2"],
        ["Host", "other.example.com"],
        ["Content-Length", "999"],
        ["Transfer-Encoding", "chunked"],
        ["Connection", "close, x-hop"],
        ["X-Hop", "1"],
        ["Accept-Encoding", "gzip"],
      ],
      body: Buffer.from("hello"),
    });

    expect(result).toMatchObject({ kind: "response", status: 201 });
    const headers = result.kind === "response" ? result.headers : [];
    expect(headers).toContainEqual(["X-One", "caf\u00e9"]);
    expect(headers).toContainEqual(["X-One", "two"]);
    expect(headers.map(([name]) => name.toLowerCase())).not.toContain(
      "keep-alive",
    );
    expect(JSON.parse(textOf(result))).toEqual({
      method: "POST",
      url: "/v1/items?q=a%20b",
      headers: {
        host: "api.example.com",
        connection: "keep-alive",
        "x-key": "1, 2",
        "accept-encoding": "identity",
        "user-agent": "function-wasm",
        "content-length": "5",
      },
      body: "hello",
    });
    expect(rig.dialled).toEqual(["93.184.215.14:80"]);
    expect(rig.outcomes).toEqual(["ok"]);
    expect(rig.lines).toMatchObject([
      {
        level: "info",
        message: "egress request",
        fields: {
          method: "POST",
          host: "api.example.com",
          path: "/v1/items",
          status: 201,
          address: "93.184.215.14",
        },
      },
    ]);
  });

  it("names the method and path when no rule admits them", async () => {
    const rig = await rigs.http((_, response) => response.end(), {
      rules: [rule({ methods: ["GET"], pathPrefix: "/api" })],
    });

    const result = await rig.send({
      method: "DELETE",
      url: "http://api.example.com/api/items?token=hunter2",
    });

    expect(result).toEqual({
      kind: "refused",
      error:
        'sandbox.egress: no rule for host "api.example.com" admits DELETE /api/items',
      summary:
        "sandbox.egress: no rule for the host admits the request's method and path",
      afterRedirect: false,
      isDenial: true,
    });
    expect(rig.dialled).toEqual([]);
  });
});
