import { describe, expect, it } from "vitest";

import type { EgressRequest } from "../../src/common/ports.js";
import { rule, textOf, useRigs, type Rig } from "./rig.js";

const rigs = useRigs();
const URL_ = "http://api.example.com/start";

interface Seen {
  readonly method: string | undefined;
  readonly url: string | undefined;
  readonly headers: Readonly<Record<string, string | string[] | undefined>>;
}

/** A server that redirects /start to `location` and records every request. */
async function redirecting(
  location: string,
  status = 302,
  options: Parameters<typeof rigs.http>[1] = {},
): Promise<{ rig: Rig; seen: Seen[] }> {
  const seen: Seen[] = [];
  const rig = await rigs.http(({ headers, method, url }, response) => {
    seen.push({ headers, method, url });
    if (url === "/start") response.writeHead(status, { location });
    response.end("reached");
  }, options);
  return { rig, seen };
}

const refusedTargets = [
  ["another host", "http://evil.test/", 'no rule for host "evil.test"'],
  ["loopback", "http://127.0.0.1/", "no rule for an IP address"],
  ["a file URL", "file:///etc/passwd", 'got "file"'],
  ["gopher", "gopher://api.example.com/", 'got "gopher"'],
  [
    "a URL with credentials",
    "http://x:hunter2@api.example.com/",
    "a user or a password",
  ],
  ["an invalid URL", "http://[/", "the URL is not valid"],
] as const;

describe("egress/redirect", () => {
  it.each(refusedTargets)("refuses a redirect to %s", async (_, to, why) => {
    const { rig } = await redirecting(to);

    const result = await rig.send({ url: URL_ });

    expect(result.kind).toBe("refused");
    expect(textOf(result)).toContain(`sandbox.egress: redirected: `);
    expect(textOf(result)).toContain(why);
    expect(rig.dialled).toEqual(["93.184.215.14:80"]);
    expect(rigs.servers.connections).toBe(1);
  });

  it("checks the address of the redirect target", async () => {
    const { rig } = await redirecting("http://other.example.com/", 302, {
      rules: [rule(), rule({ host: "*.example.com" })],
      names: { "other.example.com": [["169.254.169.254"]] },
    });

    const result = await rig.send({ url: URL_ });

    expect(textOf(result)).toContain("is blocked for modules");
    expect(rigs.servers.connections).toBe(1);
    expect(rig.lines[0]?.fields).toMatchObject({
      host: "api.example.com",
      redirectedTo: "http://other.example.com/",
      address: "169.254.169.254",
      addressBy: "range linkLocal",
    });
  });

  it("drops credential headers on a cross-origin redirect", async () => {
    const { rig, seen } = await redirecting("http://b.example.com/x", 307, {
      rules: [rule({ host: "*.example.com" })],
    });
    const headers = [
      ["Authorization", "Bearer hunter2"],
      ["Cookie", "a=hunter2"],
      ["Proxy-Authorization", "Basic hunter2"],
      ["X-Api-Key", "hunter2"],
    ] as const;

    const result = await rig.send({ url: URL_, headers });

    expect(textOf(result)).toBe("reached");
    expect(seen[0]?.headers).toHaveProperty("authorization");
    expect(Object.keys(seen[1]?.headers ?? {}).sort()).toEqual(
      [
        "accept-encoding",
        "connection",
        "host",
        "user-agent",
        "x-api-key",
      ].sort(),
    );
    expect(seen[1]?.headers["host"]).toBe("b.example.com");
  });

  it.each([
    { followRedirects: false, headers: [] },
    { headers: [["Wasmfn-Manual-Redirect", "1"] as const] },
  ])(
    "returns the redirect, and sends the module's Accept-Encoding, for %j",
    async (request) => {
      const { rig, seen } = await redirecting("/next");
      const headers = [
        ...request.headers,
        ["Accept-Encoding", "gzip"] as const,
      ];

      const result = await rig.send({ ...request, url: URL_, headers });

      expect(result).toMatchObject({ status: 302 });
      expect(seen).toMatchObject([{ headers: { "accept-encoding": "gzip" } }]);
      expect(seen[0]?.headers).not.toHaveProperty("wasmfn-manual-redirect");
    },
  );

  it("keeps credential headers on a same-origin redirect", async () => {
    const { rig, seen } = await redirecting("next?q=1");

    await rig.send({ url: URL_, headers: [["Authorization", "hunter2"]] });

    expect(seen[1]).toMatchObject({
      url: "/next?q=1",
      headers: { authorization: "hunter2" },
    });
  });

  it.each([
    { status: 301, method: "POST", becomes: "GET", body: false },
    { status: 302, method: "POST", becomes: "GET", body: false },
    { status: 302, method: "PUT", becomes: "PUT", body: true },
    { status: 303, method: "PUT", becomes: "GET", body: false },
    { status: 303, method: "HEAD", becomes: "HEAD", body: false },
    { status: 307, method: "POST", becomes: "POST", body: true },
    { status: 308, method: "PATCH", becomes: "PATCH", body: true },
  ])(
    "follows a $status redirect of a $method request with a $becomes request",
    async ({ becomes, body, method, status }) => {
      const { rig, seen } = await redirecting("/next", status);
      const request: EgressRequest = {
        method,
        url: URL_,
        headers: [["content-type", "text/plain"]],
        body: Buffer.from(method === "HEAD" ? "" : "hello"),
      };

      await rig.send(request);

      expect(seen[1]?.method).toBe(becomes);
      expect(seen[1]?.headers["content-length"]).toBe(body ? "5" : undefined);
      if (method !== "HEAD")
        expect("content-type" in (seen[1]?.headers ?? {})).toBe(body);
    },
  );

  it("evaluates the rules against the method of the redirected request", async () => {
    const { rig } = await redirecting("/next", 303, {
      rules: [rule({ methods: ["POST"] })],
    });

    const result = await rig.send({ method: "post", url: URL_ });

    expect(textOf(result)).toBe(
      'sandbox.egress: redirected: no rule for host "api.example.com" admits GET /next',
    );
  });

  it.each([300, 304])(
    "returns status %i to the module instead of following it",
    async (status) => {
      const { rig } = await redirecting("/next", status);

      expect(await rig.send({ url: URL_ })).toMatchObject({ status });
    },
  );

  it("follows at most five redirects", async () => {
    const seen: (string | undefined)[] = [];
    const upTo = (last: number) =>
      rigs.http(({ url }, response) => {
        seen.push(url);
        const step = Number(url?.slice(1));
        if (step < last)
          response.writeHead(302, { location: `/${String(step + 1)}` });
        response.end("end");
      });

    const five = await (
      await upTo(5)
    ).send({ url: "http://api.example.com/0" });
    const rig = await upTo(6);
    const six = await rig.send({ url: "http://api.example.com/0" });

    expect(textOf(five)).toBe("end");
    expect(textOf(six)).toBe(
      "sandbox.egress: redirected: more than 5 redirects",
    );
    expect(rig.outcomes).toEqual(["budget"]);
    expect(seen).toHaveLength(12);
  });
});
