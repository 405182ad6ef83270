import { once } from "node:events";
import { createServer, type Server } from "node:http";
import type { AddressInfo } from "node:net";
import {
  beforeAll,
  beforeEach,
  describe,
  expect,
  it,
  onTestFinished,
} from "vitest";
import {
  LoaderError,
  type LoaderErrorCode,
  textWithDetail,
} from "../../../src/loader/error.js";
import { withRedirects } from "../../../src/loader/transport/redirects.js";
import type { HttpResponse } from "../../../src/loader/transport/transport.js";
import {
  fakeResponse,
  scopeWithoutDeadline,
  get,
  scriptedSend,
} from "./doubles.js";
import type { Reaction } from "../../support/harness/registry/registry-exchange.js";
import type { ScriptedRegistry } from "../../support/harness/registry/scripted-registry.js";
import { pinned } from "../loading.js";
import {
  createRig,
  failureOf,
  pull,
  type Rig,
  redirectResponse,
} from "../pulling.js";
import {
  createCertificateAuthorities,
  type KeyPair,
} from "../../support/harness/certificates.js";
import { embeddedIpv4 } from "../reference/messages.js";
import { sha256 } from "../../support/digest.js";

const HEADERS = {
  accept: "a/b",
  "accept-encoding": "identity",
  authorization: "Bearer hunter2",
  cookie: "hunter2",
  "if-none-match": '"x"',
  "proxy-authorization": "hunter2",
  range: "bytes=0-1",
  "user-agent": "t",
  "x-token": "hunter2",
};
const CROSS_ORIGIN_HEADERS = {
  accept: "a/b",
  "accept-encoding": "identity",
  "if-none-match": '"x"',
  range: "bytes=0-1",
  "user-agent": "t",
};

const USER_INFO =
  "h.test: redirect with a user name or password (redirected to https://h.test/a)";

describe("loader/transport/redirects", () => {
  it.each([301, 302, 303, 307, 308])(
    "follows an HTTP %d redirect",
    async (status) => {
      const moved = redirect("https://other.test/b?sig=hunter2", status);
      const last = fakeResponse();
      const send = scriptedSend(moved, last);

      const got = await withRedirects(send, admitAll)(
        get("https://h.test/a"),
        scopeWithoutDeadline(),
      );

      expect(got).toMatchObject({ status: last.status, url: last.url });
      expect(moved.discards).toBe(1);
      expect(send.requests[1]).toEqual(get("https://other.test/b?sig=hunter2"));
    },
  );

  it.each([200, 204, 300, 304, 305, 400])(
    "does not follow HTTP %d",
    async (status) => {
      const first = redirect("https://other.test/", status);

      const got = await withRedirects(scriptedSend(first), admitAll)(
        get("https://h.test/"),
        scopeWithoutDeadline(),
      );

      expect(got).toBe(first);
      expect(first.discards).toBe(0);
    },
  );

  it("follows a HEAD redirect with HEAD", async () => {
    const send = scriptedSend(redirect("/b", 303), fakeResponse());

    await withRedirects(send, admitAll)(
      get("https://h.test/a", { method: "HEAD" }),
      scopeWithoutDeadline(),
    );

    expect(send.requests[1]?.method).toBe("HEAD");
  });

  it.each(["POST", "PUT", "PATCH"] as const)(
    "returns the redirect to the caller for a %s request",
    async (method) => {
      const first = redirect("https://h.test/b");

      const got = await withRedirects(scriptedSend(first), admitAll)(
        get("https://h.test/a", { method }),
        scopeWithoutDeadline(),
      );

      expect(got).toBe(first);
    },
  );

  it.each([
    { location: "/b", want: "https://h.test:5000/b" },
    { location: "b?x=1", want: "https://h.test:5000/v2/b?x=1" },
    { location: "?x", want: "https://h.test:5000/v2/a?x" },
    { location: "//other.test/b", want: "https://other.test/b" },
    {
      location: "https://OTHER.test.:443/b#part",
      want: "https://other.test/b",
    },
    { location: "\\\\other.test\\b", want: "https://other.test/b" },
  ])("resolves the redirect location $location", async ({ location, want }) => {
    const send = scriptedSend(redirect(location), fakeResponse());
    const admitted: string[] = [];
    const follow = withRedirects(send, (url) => {
      admitted.push(url.href);
      return undefined;
    });

    await follow(get("https://h.test:5000/v2/a?q=1"), scopeWithoutDeadline());

    expect(send.requests.map(({ url }) => url.href)).toEqual([
      "https://h.test:5000/v2/a?q=1",
      want,
    ]);
    expect(admitted).toEqual([want]);
  });

  it.each([
    { name: "the same origin", to: "https://h.test:443/b", want: HEADERS },
    {
      name: "another host",
      to: "https://other.test/b",
      want: CROSS_ORIGIN_HEADERS,
    },
    {
      name: "a subdomain",
      to: "https://a.h.test/b",
      want: CROSS_ORIGIN_HEADERS,
    },
    {
      name: "another port",
      to: "https://h.test:444/b",
      want: CROSS_ORIGIN_HEADERS,
    },
  ])(
    "forwards only the permitted headers on a redirect to $name",
    async ({ to, want }) => {
      const send = scriptedSend(redirect(to), fakeResponse());

      await withRedirects(send, admitAll)(
        get("https://h.test/a", { headers: HEADERS }),
        scopeWithoutDeadline(),
      );

      expect(send.requests[1]?.headers).toEqual(want);
    },
  );

  it("treats another scheme as another origin", async () => {
    const send = scriptedSend(redirect("https://h.test/b"), fakeResponse());

    await withRedirects(send, admitAll)(
      get("http://h.test/a", { headers: HEADERS }),
      scopeWithoutDeadline(),
    );

    expect(send.requests[1]?.headers).toEqual(CROSS_ORIGIN_HEADERS);
  });

  it("does not restore credentials when redirected back to the first origin", async () => {
    const send = scriptedSend(
      redirect("https://other.test/"),
      redirect("https://h.test/b"),
      fakeResponse(),
    );

    await withRedirects(send, admitAll)(
      get("https://h.test/a", { headers: HEADERS }),
      scopeWithoutDeadline(),
    );

    expect(send.requests[2]).toEqual(
      get("https://h.test/b", { headers: CROSS_ORIGIN_HEADERS }),
    );
  });

  it("follows at most five redirects, even to the same URL", async () => {
    const loop = () => redirect("https://h.test/a?hunter2");
    const last = fakeResponse();
    const five = scriptedSend(loop(), loop(), loop(), loop(), loop(), last);
    const six = scriptedSend(loop(), loop(), loop(), loop(), loop(), loop());
    const admitted: URL[] = [];
    const admit = (url: URL) => {
      admitted.push(url);
      return undefined;
    };

    expect(
      await withRedirects(five, admit)(
        get("https://h.test/a"),
        scopeWithoutDeadline(),
      ),
    ).toBe(last);
    await expect(
      withRedirects(six, admit)(
        get("https://h.test/a"),
        scopeWithoutDeadline(),
      ),
    ).rejects.toMatchObject({
      code: "redirect-refused",
      message: "h.test: more than 5 redirects",
      detail: "redirected to https://h.test/a",
    });
    expect(six.requests).toHaveLength(6);
    expect(admitted).toHaveLength(10);
  });

  it("requests the normalized URL that `admit` returns", async () => {
    const send = scriptedSend(
      redirect("https://ok.test/s%65cret"),
      fakeResponse(),
    );
    const follow = withRedirects(send, () => new URL("https://ok.test/secret"));

    await follow(get("https://h.test/a"), scopeWithoutDeadline());

    expect(send.requests.at(-1)?.url.href).toBe("https://ok.test/secret");
  });

  it("calls `admit` for each hop before sending to it", async () => {
    const moved = redirect("https://bad.test/");
    const send = scriptedSend(redirect("https://ok.test/"), moved);
    const refusal = new Error("refused");
    const follow = withRedirects(send, (url) =>
      url.hostname === "bad.test"
        ? Promise.reject(refusal)
        : Promise.resolve(undefined),
    );

    await expect(
      follow(get("https://h.test/a"), scopeWithoutDeadline()),
    ).rejects.toBe(refusal);
    expect(send.requests).toHaveLength(2);
    expect(moved.discards).toBe(1);
  });

  it.each([
    {
      location: "http://h.test/a?s",
      want: "h.test: redirect from https to http: a proxy in front of the server has to set X-Forwarded-Proto (redirected to http://h.test/a)",
    },
    {
      location: "http://localhost:1/a",
      want: "h.test: redirect from https to http (redirected to http://localhost:1/a)",
    },
    {
      location: "https://user:hunter2@h.test/a?s",
      want: USER_INFO,
    },
    {
      location: "https://user@h.test/a",
      want: USER_INFO,
    },
    { location: "file:///etc/passwd", want: "h.test: redirect to file:" },
    { location: "data:,x", want: "h.test: redirect to data:" },
    {
      location: "https://[::ffff:127.0.0.1]/a",
      want: `h.test: redirect to an invalid host (redirected to https://[::ffff:7f00:1]/a; ${embeddedIpv4("[::ffff:7f00:1]")})`,
    },
  ])("refuses a redirect to $location", async ({ location, want }) => {
    const moved = redirect(location);
    const admitted: URL[] = [];

    const error = await failureOf(
      withRedirects(scriptedSend(moved), (url) => {
        admitted.push(url);
        return undefined;
      })(get("https://h.test/a"), scopeWithoutDeadline()),
    );

    expect(error.code).toBe("redirect-refused");
    expect(textWithDetail(error)).toBe(want);
    expect(admitted).toEqual([]);
    expect(moved.discards).toBe(1);
  });

  it.each([
    { name: "no Location header", locations: [] },
    { name: "two Location headers", locations: ["/a", "/a"] },
    { name: "a malformed Location header", locations: ["https://[bad/"] },
  ])("rejects a redirect with $name", async ({ locations }) => {
    const moved = fakeResponse({
      status: 302,
      headers: { location: locations },
    });

    await expect(
      withRedirects(scriptedSend(moved), admitAll)(
        get("https://h.test/a"),
        scopeWithoutDeadline(),
      ),
    ).rejects.toMatchObject({
      code: "answer-invalid",
      message: "h.test: HTTP 302 without a valid Location header",
    });
    expect(moved.discards).toBe(1);
  });

  it("forwards the RequestScope to the inner transport", async () => {
    const scope = scopeWithoutDeadline();
    const scopes: unknown[] = [];
    const send = scriptedSend(redirect("/b"), fakeResponse());

    await withRedirects((request, given) => {
      scopes.push(given);
      return send(request, given);
    }, admitAll)(get("https://h.test/a"), scope);

    expect(scopes).toEqual([scope, scope]);
  });

  describe("when a request in the chain fails", () => {
    const failures: readonly [LoaderErrorCode, string][] = [
      ["registry-unreachable", "in.test: connection refused (ECONNREFUSED)"],
      ["tls-failed", "in.test: TLS failed (EPROTO)"],
      ["answer-invalid", "in.test: the response is not valid HTTP (X)"],
    ];

    it.each(failures)(
      "describes a redirect target's %s failure only in the error's detail",
      async (code, text) => {
        const failure = new LoaderError(code, text);
        const send = scriptedSend(
          redirect("https://in.test:81/x?sig=hunter2"),
          failure,
        );

        await expect(
          withRedirects(send, admitAll)(
            get("https://h.test:5000/a"),
            scopeWithoutDeadline(),
          ),
        ).rejects.toMatchObject({
          code,
          message:
            "h.test:5000 redirected to another server, and that request failed",
          detail: text,
          cause: failure,
        });
      },
    );

    it("rethrows a failure of the original server unchanged", async () => {
      const failure = new LoaderError("registry-unreachable", "h.test: reset");
      const follow = (...script: readonly (HttpResponse | Error)[]) =>
        withRedirects(scriptedSend(...script), admitAll)(
          get("https://h.test/a"),
          scopeWithoutDeadline(),
        );

      await expect(follow(failure)).rejects.toBe(failure);
      await expect(follow(redirect("/b"), failure)).rejects.toBe(failure);
    });

    it.each([
      {
        name: "a cancellation",
        thrown: new LoaderError(
          "resolve-cancelled",
          "in.test: the request ended",
        ),
      },
      { name: "an unexpected error", thrown: new TypeError("a bug") },
    ])("rethrows $name unchanged", async ({ thrown }) => {
      const send = scriptedSend(redirect("https://in.test/x"), thrown);

      await expect(
        withRedirects(send, admitAll)(
          get("https://h.test/a"),
          scopeWithoutDeadline(),
        ),
      ).rejects.toBe(thrown);
    });
  });
});

function redirect(location: string, status = 307) {
  return fakeResponse({ status, headers: { location: [location] } });
}

function admitAll(): undefined {
  return undefined;
}

describe("loader/transport/redirects, through the loader: a failing redirect target", () => {
  let rig: Rig;
  let registry: ScriptedRegistry;

  beforeEach(async () => {
    rig = createRig();
    registry = await rig.registry();
  });

  let tls: KeyPair;

  beforeAll(() => {
    const authorities = createCertificateAuthorities();
    authorities.authority("untrusted");
    tls = authorities.leaf({
      authority: "untrusted",
      altNames: "DNS:localhost",
    });
  });

  const targets: readonly {
    name: string;
    start: () => Promise<{ url: string; authority: string }>;
  }[] = [
    {
      name: "the port is closed",
      async start() {
        const stopped = await rig.registry();
        await stopped.stop();
        return stopped;
      },
    },
    { name: "it hangs", start: () => registryThat("hang") },
    { name: "it drops the connection", start: () => registryThat("drop") },
    {
      name: "its certificate is untrusted",
      start: () => rig.registry({ tls }),
    },
    {
      name: "it does not support TLS",
      async start() {
        const { authority } = await rig.registry();
        return { authority, url: `https://${authority}` };
      },
    },
    {
      name: "it responds with another protocol",
      async start() {
        const server = createServer();
        server.on("connection", (socket) => socket.end("SSH-2.0-x\r\n\r\n"));
        const authority = await listen(server);
        return { authority, url: `http://${authority}` };
      },
    },
  ];

  it.each(targets)(
    "fails with the same generic message when $name",
    async ({ start }) => {
      const target = await start();
      const loading = rig.loader();
      registry.intercept(() => {
        // There is time for one attempt only.
        loading.advance(4_850);
        return redirectResponse(`${target.url}/x`);
      });
      const source = pinned(`${registry.authority}/a/b`, sha256("any"));

      const error = await failureOf(pull(loading, source));

      expect(error.message).toBe(
        `cannot resolve module: module OCI ${source.ref.text}: ${registry.authority} redirected to another server, and that request failed`,
      );
    },
  );

  it("fails with the same generic message for a second pull that is redirected to the same target", async () => {
    const stopped = await rig.registry();
    await stopped.stop();
    const loading = rig.loader();
    registry.intercept(({ path }) => {
      // There is time for one attempt only.
      if (path.includes("/one/")) loading.advance(4_850);
      return redirectResponse(`${stopped.url}/x`);
    });
    const messages: string[] = [];

    for (const name of ["one", "two"]) {
      const source = pinned(`${registry.authority}/a/${name}`, sha256("any"));
      messages.push((await failureOf(pull(loading, source))).message);
    }

    for (const message of messages)
      expect(message).toMatch(
        /redirected to another server, and that request failed$/u,
      );
  });

  async function registryThat(reaction: Reaction) {
    const target = await rig.registry();
    target.intercept(() => reaction);
    return target;
  }
});

async function listen(server: Server): Promise<string> {
  server.listen(0, "127.0.0.1");
  await once(server, "listening");
  onTestFinished(() => void server.close());
  return `127.0.0.1:${(server.address() as AddressInfo).port}`;
}
