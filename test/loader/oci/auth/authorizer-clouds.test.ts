import { beforeEach, describe, expect, it } from "vitest";

import type { ScriptedRegistry } from "../../../support/harness/registry/scripted-registry.js";
import { tagged } from "../../loading.js";
import {
  auth,
  createRig,
  pull,
  regcred,
  type Rig,
  WASM,
} from "../../pulling.js";

const TOKEN = "hunter2-token";

/**
 * Each cloud registry's authentication flow, simulated on loopback with the Secret from
 * docs/cloud-registries.md.
 */
const clouds = [
  {
    cloud: "Amazon ECR",
    username: "AWS",
    // As long as a real ECR password.
    password: Buffer.alloc(1800, "hunter2").toString("base64"),
    challenge: (url: string) =>
      `Basic realm="${url}/",service="ecr.amazonaws.com"`,
  },
  {
    cloud: "Google Artifact Registry",
    username: "_json_key",
    password:
      '{\n  "type": "service_account",\n  "private_key": "hunter2"\n}\n',
    challenge: (url: string) => `Bearer realm="${url}/v2/token",service=""`,
    tokenPath: "/v2/token",
    tokenResponse: { token: TOKEN, expires_in: 3599, issued_at: "2026-01-01" },
  },
  {
    cloud: "Azure Container Registry",
    username: "function-wasm",
    password: "hunter2+azure/w=",
    challenge: (url: string) =>
      `Bearer realm="${url}/oauth2/token",service="example.azurecr.io",scope="repository:a/b:pull"`,
    tokenPath: "/oauth2/token",
    tokenResponse: { access_token: TOKEN },
  },
];

describe("loader/oci/auth/authorizer: cloud registries", () => {
  let rig: Rig;
  let registry: ScriptedRegistry;
  beforeEach(async () => {
    rig = createRig();
    registry = await rig.registry();
  });

  it.each(clouds)(
    "pulls from $cloud",
    async ({ username, password, challenge, tokenPath, tokenResponse }) => {
      const login = `Basic ${auth(username, password)}`;
      const expectedAuthorization =
        tokenPath === undefined ? login : `Bearer ${TOKEN}`;
      registry.addModule("a/b", { wasm: WASM, tag: "v1" });
      registry.intercept(({ path, headers: { authorization } }) => {
        if (path === tokenPath)
          return authorization === login
            ? { status: 200, body: JSON.stringify(tokenResponse) }
            : { status: 401 };
        return authorization === expectedAuthorization
          ? "pass"
          : {
              status: 401,
              headers: { "www-authenticate": challenge(registry.url) },
            };
      });
      const source = tagged(`${registry.authority}/a/b:v1`, {
        credentials: "regcred",
      });

      const { bytes } = await pull(
        rig.loader(),
        source,
        regcred({ [registry.authority]: { username, password } }),
      );

      expect(bytes).toEqual(WASM);
    },
  );
});
