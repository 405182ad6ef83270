import { describe, expect, it } from "vitest";

import { createSourceParsers } from "../../src/loader/reference/index.js";
import {
  ownRepositoryWarnings,
  readOwnRepositories,
} from "../../src/runtime/own-repositories.js";

const read = (entry, ...mirrors) =>
  readOwnRepositories(
    {
      ownRepositories: [entry],
      registryMirrors: new Map([
        ["quay.io", "mirror.example.org:443/quay"],
        ...mirrors,
      ]),
      origin: () => "",
    },
    createSourceParsers({ insecureHosts: [], registryCas: new Map() }),
  );

describe("runtime/own-repositories", () => {
  it.each([
    ["GHCR.io:443/acme/", "ghcr.io/acme"],
    ["registry.example.org", "registry.example.org"],
    ["docker.io/acme", "index.docker.io/acme"],
    ["localhost:5000/a/b", "localhost:5000/a/b"],
    ["mirror.example.org/quay/acme", "mirror.example.org/quay/acme"],
    ["mirror.example.org/qu", "mirror.example.org/qu"],
  ])("reads %s as %s", (entry, want) => {
    expect(read(entry)).toEqual([want]);
  });

  it.each([
    "acme/functions",
    "/",
    "ghcr.io/acme/*",
    "ghcr.io/Acme",
    "ghcr.io/acme/fn:v1",
    "oci://ghcr.io/acme",
    "ghcr.io/acme/..",
  ])("refuses %s", (entry) => {
    expect(() => read(entry)).toThrow(`tag or digest, got "${entry}"`);
  });

  it("refuses a repository whose mirror path also serves another registry", () => {
    const withMirror = (path) =>
      read("ghcr.io/acme", ["ghcr.io", `mirror.example.org/${path}`]);

    expect(withMirror("ghcr")).toEqual(["ghcr.io/acme"]);
    expect(() => withMirror("quay")).toThrow(
      "also serves the modules of quay.io",
    );
  });

  it.each([
    ["GHCR.io:443/", 1],
    ["docker.io", 1],
    ["registry-1.docker.io", 1],
    ["xpkg.upbound.io", 1],
    ["europe-west1-docker.pkg.dev", 1],
    ["ghcr.io/acme", 0],
    ["acme.azurecr.io", 0],
  ])("warns only about a whole public registry: %s", (entry, count) => {
    expect(ownRepositoryWarnings(read(entry))).toHaveLength(count);
  });

  it("does not print a password", () => {
    expect(() => read("user:secret@ghcr.io/acme")).toThrow(
      /got a value with "@"$/u,
    );
  });

  it.each(["mirror.example.org", "mirror.example.org/quay"])(
    "refuses %s, through which a tenant could name any module of a mirrored registry",
    (entry) => {
      expect(() => read(entry)).toThrow(
        "includes the --registry-mirror of quay.io",
      );
    },
  );
});
