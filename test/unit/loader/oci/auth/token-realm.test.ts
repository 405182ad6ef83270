import { describe, expect, it } from "vitest";
import {
  admitAnonymousRealm,
  admitRealm,
  isRegistryUrl,
} from "../../../../../src/loader/oci/auth/token-realm.js";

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
  ])("lets a credential for $registry go to $realm", ({ registry, realm }) => {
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
      name: "another name of the same machine",
      registry: "127.0.0.1:5000",
      realm: "http://localhost:5000/t",
      server: "http://localhost:5000",
    },
    {
      name: "443 of a machine whose registry is on port 80",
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
      name: "a token server that is Alibaba's, for another registry",
      registry: "cn-hangzhou.aliyuncs.com.evil.example",
      realm: "https://dockerauth.cn-hangzhou.aliyuncs.com/auth",
      server: "https://dockerauth.cn-hangzhou.aliyuncs.com",
    },
    {
      name: "a customer's host with an Alibaba token server's name",
      registry: "registry.cn-hangzhou.aliyuncs.com",
      realm: "https://dockerauth.cn-hangzhou.oss.aliyuncs.com/auth",
      server: "https://dockerauth.cn-hangzhou.oss.aliyuncs.com",
    },
    {
      name: "a host under the registry's",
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
      name: "a host before a backslash, which ends it",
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
      name: "a token server, from another port of its registry's host",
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
  ])("keeps a credential from $name", ({ registry, realm, server }) => {
    const admitted = admitRealm(realm, registry, isInsecure);

    expect(admitted).toEqual({
      kind: "error",
      message: `${registry} directs token requests to ${server}, which is not known to be its token server (--registry-token-server)`,
    });
  });

  it.each(["ghcr.io", "reg.test:8443"])(
    "names the header that %s lacks when it sends to itself in the clear",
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
    "names the header that $server lacks, the token server of $registry",
    ({ registry, server }) => {
      const servers = new Map([["reg.test", "gitlab.test"]]);

      const admitted = admitRealm(`${server}/t`, registry, isInsecure, servers);

      expect(admitted).toEqual({
        kind: "error",
        message: `${registry} directs token requests to ${server}, expected "https:": a proxy in front of that server has to set X-Forwarded-Proto`,
      });
    },
  );

  it.each([
    { name: "user info", realm: "https://u:hunter2@ghcr.io/token" },
    { name: "a user name", realm: "https://u@ghcr.io/token" },
    { name: "a fragment", realm: "https://ghcr.io/token#pw" },
    { name: "an empty fragment", realm: "https://ghcr.io/token#" },
  ])("refuses a realm with $name, to anybody", ({ realm }) => {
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
  ])("refuses the realm %j, to anybody", (realm) => {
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

  it("lets anybody ask another host without a credential, over https", () => {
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
  ])("lets nobody ask $server", ({ server }) => {
    const admitted = admitAnonymousRealm(`${server}/t`, "ghcr.io");

    expect(admitted).toEqual({
      kind: "error",
      message: `ghcr.io directs token requests to ${server}, which is not known to be its token server (--registry-token-server)`,
    });
  });

  it.each([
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
  ])("$url is on $registry: $want", ({ url, registry, want }) => {
    expect(isRegistryUrl(new URL(url), registry, isInsecure)).toBe(want);
  });
});

function isInsecure(authority: string): boolean {
  return INSECURE.includes(authority);
}
