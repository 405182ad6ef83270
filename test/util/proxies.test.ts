import { describe, expect, it } from "vitest";
import { readProxies } from "../../src/util/proxies.js";

const HTTPS_PROXY = "http://proxy.test:3128";

describe("util/proxies", () => {
  for (const { noProxy, url, isProxied } of [
    { noProxy: "", url: "https://example.com/", isProxied: true },
    { noProxy: "", url: "https://localhost/", isProxied: false },
    { noProxy: "", url: "https://127.0.0.1:8443/", isProxied: false },
    { noProxy: "", url: "https://127.1.2.3/", isProxied: false },
    { noProxy: "", url: "https://[::1]/", isProxied: false },
    { noProxy: "*", url: "https://example.com/", isProxied: false },
    { noProxy: "a.test, * ,b.test", url: "https://c.test/", isProxied: false },
    {
      noProxy: "example.com",
      url: "https://EXAMPLE.com/",
      isProxied: false,
    },
    {
      noProxy: "Example.com",
      url: "https://a.b.example.com/",
      isProxied: false,
    },
    {
      noProxy: "example.com",
      url: "https://notexample.com/",
      isProxied: true,
    },
    { noProxy: ".example.com", url: "https://example.com/", isProxied: true },
    {
      noProxy: ".example.com",
      url: "https://a.example.com/",
      isProxied: false,
    },
    {
      noProxy: "*.example.com",
      url: "https://a.example.com/",
      isProxied: false,
    },
    { noProxy: "*.example.com", url: "https://example.com/", isProxied: true },
    { noProxy: ".svc", url: "https://registry.ns.svc:5000/", isProxied: false },
    { noProxy: "bücher.test", url: "https://bücher.test/", isProxied: false },
    {
      noProxy: "example.com:8443",
      url: "https://example.com:8443/",
      isProxied: false,
    },
    {
      noProxy: "example.com:8443",
      url: "https://example.com/",
      isProxied: true,
    },
    {
      noProxy: "example.com:443",
      url: "https://example.com/",
      isProxied: false,
    },
    { noProxy: "10.0.0.0/8", url: "https://10.1.2.3/", isProxied: false },
    { noProxy: "10.0.0.0/8", url: "https://11.1.2.3/", isProxied: true },
    { noProxy: "10.0.0.0/8", url: "https://ten.test/", isProxied: true },
    { noProxy: "10.0.0.0/99", url: "https://10.1.2.3/", isProxied: true },
    { noProxy: "10.1.2.3", url: "https://10.1.2.3:5000/", isProxied: false },
    { noProxy: "10.1.2.3:443", url: "https://10.1.2.3:5000/", isProxied: true },
    { noProxy: "fd00::/8", url: "https://[fd12::1]/", isProxied: false },
    { noProxy: "fd12::1", url: "https://[fd12:0::1]/", isProxied: false },
    { noProxy: "[fd12::1]:443", url: "https://[fd12::1]/", isProxied: false },
    { noProxy: "[fd12::1]:80", url: "https://[fd12::1]/", isProxied: true },
    { noProxy: ",:443,.,", url: "https://example.com/", isProxied: true },
  ]) {
    it(`${isProxied ? "uses" : "bypasses"} the proxy for ${url} with NO_PROXY="${noProxy}"`, () => {
      const proxies = readProxies({ HTTPS_PROXY, NO_PROXY: noProxy });

      expect(proxies.routeTo(new URL(url)).kind).toBe(
        isProxied ? "proxy" : "direct",
      );
    });
  }

  it("selects the variable by URL scheme, and falls back to lower-case names", () => {
    const upper = readProxies({ HTTPS_PROXY, https_proxy: "http://other" });
    const lower = readProxies({
      HTTP_PROXY: "",
      http_proxy: "proxy.test:3128",
      no_proxy: "a.test",
    });

    expect(upper.routeTo(new URL("https://a.test/"))).toMatchObject({
      proxy: { name: HTTPS_PROXY },
    });
    expect(upper.routeTo(new URL("http://a.test/")).kind).toBe("direct");
    expect(lower.routeTo(new URL("http://b.test/"))).toMatchObject({
      proxy: { name: HTTPS_PROXY },
    });
    expect(lower.routeTo(new URL("http://a.test/")).kind).toBe("direct");
    expect(lower.routeTo(new URL("https://b.test/")).kind).toBe("direct");
  });

  it("moves credentials from the proxy URL into the authorization header", () => {
    const { forHttps } = readProxies({
      HTTPS_PROXY: "https://me:hunter%3A2@proxy.test",
    });

    const authorization = `Basic ${btoa("me:hunter:2")}`;
    expect(forHttps).toEqual({
      kind: "proxy",
      proxy: {
        name: "https://proxy.test",
        url: new URL("https://proxy.test"),
        authorization,
      },
    });
  });

  it.each([
    "socks5://proxy.test",
    "http://",
    "http://a b",
    "http://u:%@p.test",
  ])("marks the proxy URL %s as unusable", (text) => {
    const { forHttps, forHttp } = readProxies({ https_proxy: text });

    expect(forHttps).toEqual({ kind: "unusable", variable: "https_proxy" });
    expect(forHttp).toEqual({ kind: "direct" });
  });
});
