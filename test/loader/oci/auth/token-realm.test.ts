import { describe, expect, it } from "vitest";
import {
  admitAnonymousRealm,
  admitRealm,
  isRegistryUrl,
} from "../../../../src/loader/oci/auth/token-realm.js";

const INSECURE = ["127.0.0.1:5000", "127.0.0.1", "reg.local:5000", "[::1]"];

describe("loader/oci/auth/token-realm", () => {
  it.each([
    { registry: "ghcr.io", realm: "https://ghcr.io/token" },
    { registry: "ghcr.io", realm: "HTTPS://GHCR.IO:443/token" },
    { registry: "ghcr.io:8443", realm: "https://ghcr.io:8443/token" },
    { registry: "quay.io", realm: "https://quay.io/v2/auth" },
    { registry: "gcr.io", realm: "https://gcr.io/v2/token" },
    {
      registry: "us-docker.pkg.dev",
      realm: "https://us-docker.pkg.dev/v2/token",
    },
    { registry: "index.docker.io", realm: "https://auth.docker.io/token" },
    { registry: "registry.gitlab.com", realm: "https://gitlab.com/jwt/auth" },
    {
      registry: "registry.digitalocean.com",
      realm: "https://api.digitalocean.com/v2/registry/auth",
    },
    ...[
      ["registry.cn-shanghai", "dockerauth.cn-shanghai"],
      ["registry-vpc.cn-hangzhou", "dockerauth-vpc.cn-hangzhou"],
      ["registry.cn-heyuan", "dockerauth-cn-heyuan"],
      ["acme-registry.eu-central-1.cr", "dockerauth-ee.eu-central-1"],
      ["acme-registry-vpc.cn-beijing.cr", "dockerauth-ee-vpc.cn-beijing"],
      ["crpi-x.cn-hangzhou.personal.cr", "dockerauth.cn-hangzhou"],
    ].map(([registry = "", server = ""]) => ({
      registry: `${registry}.aliyuncs.com`,
      realm: `https://${server}.aliyuncs.com/auth`,
    })),
    { registry: "127.0.0.1:5000", realm: "http://127.0.0.1:5000/token" },
    { registry: "127.0.0.1", realm: "http://127.0.0.1/token" },
    { registry: "127.0.0.1", realm: "http://127.0.0.1:80/token" },
    { registry: "[::1]", realm: "http://[0:0::1]/token" },
    { registry: "reg.local:5000", realm: "http://reg.local:5000/token" },
    { registry: "reg.local:5000", realm: "https://reg.local:5000/token" },
  ])("allows the realm $realm for $registry", ({ registry, realm }) => {
    const admitted = admitRealm(realm, registry, isInsecure);

    expect(admitted).toEqual({ kind: "ok", value: new URL(realm) });
  });

  it.each([
    {
      name: "another port of the same host",
      registry: "127.0.0.1:5000",
      realm: "http://127.0.0.1:5001/t?x=hunter2",
      server: "http://127.0.0.1:5001",
    },
    {
      name: "another hostname of the same machine",
      registry: "127.0.0.1:5000",
      realm: "http://localhost:5000/t",
      server: "http://localhost:5000",
    },
    {
      name: "port 443 when the registry is on port 80",
      registry: "127.0.0.1",
      realm: "https://127.0.0.1/t",
      server: "https://127.0.0.1",
    },
    {
      name: "another host",
      registry: "ghcr.io",
      realm: "https://evil.example/ghcr.io",
      server: "https://evil.example",
    },
    {
      name: "another region's token server",
      registry: "registry.cn-shanghai.aliyuncs.com",
      realm: "https://dockerauth.cn-hangzhou.aliyuncs.com/auth",
      server: "https://dockerauth.cn-hangzhou.aliyuncs.com",
    },
    {
      name: "an Alibaba token server for a non-Alibaba registry",
      registry: "cn-hangzhou.aliyuncs.com.evil.example",
      realm: "https://dockerauth.cn-hangzhou.aliyuncs.com/auth",
      server: "https://dockerauth.cn-hangzhou.aliyuncs.com",
    },
    {
      name: "a customer's host named like an Alibaba token server",
      registry: "registry.cn-hangzhou.aliyuncs.com",
      realm: "https://dockerauth.cn-hangzhou.oss.aliyuncs.com/auth",
      server: "https://dockerauth.cn-hangzhou.oss.aliyuncs.com",
    },
    {
      name: "a subdomain of the registry",
      registry: "ghcr.io",
      realm: "https://auth.ghcr.io/token",
      server: "https://auth.ghcr.io",
    },
    {
      name: "a host that begins with the registry's name",
      registry: "ghcr.io",
      realm: "https://ghcr.io.evil.example/token",
      server: "https://ghcr.io.evil.example",
    },
    {
      name: "a host disguised with a backslash",
      registry: "ghcr.io",
      realm: "https://evil.example\\@ghcr.io/token",
      server: "https://evil.example",
    },
    {
      name: "another port of a token server",
      registry: "index.docker.io",
      realm: "https://auth.docker.io:8443/token",
      server: "https://auth.docker.io:8443",
    },
    {
      name: "the token server of another registry",
      registry: "registry.gitlab.com",
      realm: "https://auth.docker.io/token",
      server: "https://auth.docker.io",
    },
    {
      name: "a known token server when the registry is on another port",
      registry: "registry.gitlab.com:5000",
      realm: "https://gitlab.com/jwt/auth",
      server: "https://gitlab.com",
    },
    {
      name: "a host with a trailing dot",
      registry: "ghcr.io",
      realm: "https://ghcr.io./token",
      server: "https://ghcr.io.",
    },
  ])("does not send the credential to $name", ({ registry, realm, server }) => {
    const admitted = admitRealm(realm, registry, isInsecure);

    expect(admitted).toEqual({
      kind: "error",
      message: `${registry} directs token requests to ${server}, which is not known to be its token server (--registry-token-server)`,
    });
  });

  it.each(["ghcr.io", "reg.test:8443"])(
    "suggests X-Forwarded-Proto when %s advertises its own host as an http realm",
    (registry) => {
      const realm = `http://${registry}/token`;

      const admitted = [
        admitRealm(realm, registry, isInsecure),
        admitAnonymousRealm(realm, registry),
      ];

      const want = {
        kind: "error",
        message: `${registry} directs token requests to http://${registry}, expected "https:": a proxy in front of that server has to set X-Forwarded-Proto`,
      };
      expect(admitted).toEqual([want, want]);
    },
  );

  it.each([
    { registry: "index.docker.io", server: "http://auth.docker.io" },
    { registry: "reg.test", server: "http://gitlab.test" },
  ])(
    "suggests X-Forwarded-Proto for $server, the token server of $registry",
    ({ registry, server }) => {
      const servers = new Map([["reg.test", "gitlab.test"]]);

      const admitted = admitRealm(`${server}/t`, registry, isInsecure, servers);

      expect(admitted).toEqual({
        kind: "error",
        message: expect.stringMatching(
          `${server}, .*X-Forwarded-Proto`,
        ) as string,
      });
    },
  );

  it.each([
    { name: "user info", realm: "https://u:hunter2@ghcr.io/token" },
    { name: "a user name", realm: "https://u@ghcr.io/token" },
    { name: "a fragment", realm: "https://ghcr.io/token#pw" },
    { name: "an empty fragment", realm: "https://ghcr.io/token#" },
  ])("refuses a realm with $name, even for anonymous requests", ({ realm }) => {
    const admitted = [
      admitRealm(realm, "ghcr.io", isInsecure),
      admitAnonymousRealm(realm, "ghcr.io"),
    ];

    const want = {
      kind: "error",
      message:
        "ghcr.io directs token requests to https://ghcr.io by a URL with user info or a fragment",
    };
    expect(admitted).toEqual([want, want]);
  });

  it.each([
    "",
    "/token",
    "ghcr.io/token",
    "ftp://ghcr.io/",
    "file:///etc",
    "x",
  ])("refuses the realm %j, even for anonymous requests", (realm) => {
    const admitted = [
      admitRealm(realm, "ghcr.io", isInsecure),
      admitAnonymousRealm(realm, "ghcr.io"),
    ];

    const want = {
      kind: "error",
      message:
        "ghcr.io directs token requests to a realm that is not an http or https URL",
    };
    expect(admitted).toEqual([want, want]);
  });

  it("allows any https hostname for anonymous requests", () => {
    const realm = "https://tokens.example:8443/t?x=1";

    const admitted = admitAnonymousRealm(realm, "ghcr.io");

    expect(admitted).toEqual({ kind: "ok", value: new URL(realm) });
  });

  it.each([
    { server: "http://tokens.example" },
    { server: "http://127.0.0.1:5001" },
    { server: "https://127.0.0.1:5001" },
    { server: "https://localhost" },
    { server: "https://169.254.169.254" },
    { server: "https://10.0.0.1" },
    { server: "https://[fd00::1]" },
  ])(
    "refuses the token server $server even for anonymous requests",
    ({ server }) => {
      const admitted = admitAnonymousRealm(`${server}/t`, "ghcr.io");

      expect(admitted).toEqual({
        kind: "error",
        message: expect.stringContaining(
          `to ${server}, which is not known`,
        ) as string,
      });
    },
  );

  for (const { url, registry, want } of [
    { url: "https://ghcr.io/v2/", registry: "ghcr.io", want: true },
    { url: "https://ghcr.io:444/v2/", registry: "ghcr.io", want: false },
    { url: "http://ghcr.io/v2/", registry: "ghcr.io", want: false },
    {
      url: "https://index.docker.io/v2/",
      registry: "index.docker.io",
      want: true,
    },
    {
      url: "https://auth.docker.io/v2/",
      registry: "index.docker.io",
      want: false,
    },
    { url: "http://127.0.0.1:5000/", registry: "127.0.0.1:5000", want: true },
    { url: "http://127.0.0.1:5001/", registry: "127.0.0.1:5000", want: false },
    { url: "https://builder:443/", registry: "builder:443", want: true },
    { url: "http://127.0.0.1/", registry: "127.0.0.1", want: true },
    { url: "https://127.0.0.1/", registry: "127.0.0.1", want: false },
    { url: "https://localhost/", registry: "localhost", want: true },
  ]) {
    it(`${url} ${want ? "belongs" : "does not belong"} to the registry ${registry}`, () => {
      expect(isRegistryUrl(new URL(url), registry, isInsecure)).toBe(want);
    });
  }
});

function isInsecure(authority: string): boolean {
  return INSECURE.includes(authority);
}
