import { describe, expect, it } from "vitest";

import { buildRequest, echo, textOf, useRigs } from "./rig.js";

const HOST = "api.example.com";
const ADDRESS = "93.184.215.14";
const DOWN = { names: { [HOST]: [[ADDRESS]] }, refusing: [ADDRESS] };
const PROXY = { name: "http_proxy", value: "http://proxy.example.com:3128" };

describe("egress/denials", () => {
  const rigs = useRigs();

  async function send({ options = {}, env = [], path = "/", request = {} }) {
    const rig = await rigs.http((received, response) => {
      if (received.url === "/redirect")
        response
          .writeHead(302, { location: "http://other.example.com/" })
          .end();
      else if (received.url !== "/hang") echo(received, response);
    }, options);
    return await rig
      .open({ env })
      .send(
        buildRequest({ url: `http://${HOST}${path}`, ...request }),
        new AbortController().signal,
      );
  }

  it.each([
    { want: "no rule", request: { url: "http://other.example.com/" } },
    { want: "redirected: no rule", path: "/redirect" },
    { want: "blocked", options: { names: { [HOST]: [["10.0.0.1"]] } } },
    { want: "a run may make 0 requests", options: { maxRequests: 0 } },
    { want: "longer than 0.01 s", path: "/hang", options: { maxCallMs: 10 } },
    { want: "http_proxy has no effect", options: DOWN, env: [PROXY] },
  ])("reports $want as a denial", async (row) => {
    const result = await send(row);

    expect(textOf(result)).toContain(row.want);
    expect(result).toHaveProperty("isDenial", true);
  });

  it.each([
    { name: "a refused connection", options: DOWN },
    { name: "an invalid URL", request: { url: "http://" } },
    { name: "the module's timeout", path: "/hang", request: { timeoutMs: 1 } },
    {
      name: "an unreachable host in NO_PROXY",
      options: DOWN,
      env: [PROXY, { name: "NO_PROXY", value: ".example.com" }],
    },
  ])("does not report $name as a denial", async (row) => {
    const result = await send(row);

    expect(result.kind).toBe("refused");
    expect(result).not.toHaveProperty("isDenial");
  });

  it("ignores a proxy variable if the server is reachable", async () => {
    expect(await send({ env: [PROXY] })).toMatchObject({ status: 202 });
  });
});
