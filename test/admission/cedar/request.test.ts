import { describe, expect, it } from "vitest";

import type { AuthorizationRequest } from "../../../src/admission/cedar/actions.js";
import { cedarRequest } from "../../../src/admission/cedar/request.js";

const XR = { namespace: "team-a", xrKind: "XApp", claimKind: "App" };
const SELF = {
  uid: { type: "Request", id: "self" },
  attrs: {
    namespace: "team-a",
    xrKind: "XApp",
    claimKind: "App",
    composition: "",
  },
  parents: [],
};
const DEEP = `a${"/a".repeat(200)}`;

describe("admission/cedar/request", () => {
  it.each<{ name: string; request: AuthorizationRequest; want: object }>([
    {
      name: "pullModule",
      request: { action: "pullModule", location: "ghcr.io/a" },
      want: {
        resource: { type: "Repository", id: "ghcr.io/a" },
        context: {},
        entities: [
          SELF,
          {
            uid: { type: "Repository", id: "ghcr.io/a" },
            attrs: {},
            parents: [
              { type: "Repository", id: "ghcr.io" },
              { type: "Repository", id: "ghcr.io/" },
              { type: "Repository", id: "ghcr.io/a/" },
            ],
          },
        ],
      },
    },
    {
      name: "requireSignature, with the placeholder principal",
      request: { action: "requireSignature", location: "ghcr.io" },
      want: {
        principal: { type: "Module", id: "module" },
        resource: { type: "Repository", id: "ghcr.io" },
        context: {},
        entities: [
          {
            uid: { type: "Module", id: "module" },
            attrs: {
              namespace: "",
              xrKind: "",
              claimKind: "",
              composition: "",
            },
            parents: [],
          },
          {
            uid: { type: "Repository", id: "ghcr.io" },
            attrs: {},
            parents: [{ type: "Repository", id: "ghcr.io/" }],
          },
        ],
      },
    },
    {
      name: "spendCredential for a module's repository",
      request: {
        action: "spendCredential",
        credential: "registry",
        repository: "ghcr.io",
      },
      want: {
        resource: { type: "Credential", id: "registry" },
        context: {
          repository: { __entity: { type: "Repository", id: "ghcr.io" } },
        },
        entities: [
          SELF,
          {
            uid: { type: "Repository", id: "ghcr.io" },
            attrs: {},
            parents: [{ type: "Repository", id: "ghcr.io/" }],
          },
        ],
      },
    },
    {
      name: "spendCredential without a repository",
      request: {
        action: "spendCredential",
        credential: "db",
        repository: null,
      },
      want: {
        resource: { type: "Credential", id: "db" },
        context: {},
        entities: [SELF],
      },
    },
    {
      name: "usePrivateTmp",
      request: { action: "usePrivateTmp" },
      want: {
        resource: { type: "Capability", id: "privateTmp" },
        context: {},
        entities: [SELF],
      },
    },
    {
      name: "setEnv",
      request: { action: "setEnv", keys: ["A", "B"] },
      want: {
        resource: { type: "Capability", id: "env" },
        context: { keys: ["A", "B"] },
        entities: [SELF],
      },
    },
    {
      name: "grantEgress",
      request: {
        action: "grantEgress",
        host: "a.com",
        method: "GET",
        path: "/v1",
        scheme: "https",
        port: 443,
      },
      want: {
        resource: { type: "HostPattern", id: "a.com" },
        context: { method: "GET", path: "/v1", scheme: "https", port: 443 },
        entities: [
          SELF,
          {
            uid: { type: "HostPattern", id: "a.com" },
            attrs: { host: "a.com" },
            parents: [
              { type: "HostPattern", id: "com" },
              { type: "HostPattern", id: "*.com" },
            ],
          },
        ],
      },
    },
  ])("converts $name to a Cedar request", ({ request, want }) => {
    expect(cedarRequest(XR, request)).toEqual({
      principal: { type: "Request", id: "self" },
      action: { type: "Action", id: request.action },
      ...want,
    });
  });

  it("copies only the declared attributes to the principal", () => {
    const xr = { ...XR, composition: "x", admin: true };

    expect(cedarRequest(xr, { action: "usePrivateTmp" })?.entities).toEqual([
      SELF,
    ]);
  });

  it.each<{ name: string; request: AuthorizationRequest }>([
    {
      name: "a location",
      request: { action: "pullModule", location: DEEP },
    },
    {
      name: "a credential's repository",
      request: {
        action: "spendCredential",
        credential: "registry",
        repository: DEEP,
      },
    },
    {
      name: "a host",
      request: {
        action: "grantEgress",
        host: DEEP.replaceAll("/", "."),
        method: "GET",
        path: "",
        scheme: "https",
        port: 443,
      },
    },
  ])(
    "returns null for $name with too many path segments or DNS labels",
    ({ request }) => {
      expect(cedarRequest(XR, request)).toBeNull();
    },
  );
});
