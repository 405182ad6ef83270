import { afterAll, beforeAll, describe, expect, it } from "vitest";

import { usePrograms, type Program } from "../../support/harness/programs.js";
import { cannedModule } from "../../support/canned-module.js";
import { guest } from "../../support/guests.js";
import {
  startScriptedRegistry,
  type ScriptedRegistry,
} from "../../support/harness/registry/scripted-registry.js";

const LOGIN = { username: "robot", password: "hunter2" };
const HOOK_POLICY = `permit (principal, action == Action::"pullModule", resource);
permit (principal, action == Action::"composeResource", resource == Kind::"core/ConfigMap");`;

describe("loader/sources/oci", () => {
  const programs = usePrograms("suite");
  let registry: ScriptedRegistry;
  let program: Program;

  beforeAll(async () => {
    registry = await startScriptedRegistry();
    program = await programs.start(["--module-from-profile", "restricted"]);
  });
  afterAll(() => registry.stop());

  function publish(repository, wasm, to = registry) {
    const { manifestDigest, layerDigest } = to.addModule(repository, { wasm });
    const ref = `${to.authority}/${repository}@${manifestDigest}`;
    return { ref, manifestDigest, layerDigest };
  }

  it.each(["v1/hello", "v2/hello"])(
    "pulls %s once, and serves calls from the cache",
    async (name) => {
      const { ref } = publish(name, await guest(name));
      const step = { module: { type: "OCI", oci: { ref } } };

      const first = await program.call(step);
      const requestCount = registry.requests.length;
      const second = await program.call(step);

      expect(first.messages).toEqual(["hello world"]);
      expect(second.messages).toEqual(["hello world"]);
      expect(registry.requests).toHaveLength(requestCount);
    },
  );

  it.each(["manifestDigest", "layerDigest"])(
    "refuses content that does not match its %s",
    async (part) => {
      const wasm = await cannedModule({ results: [{ message: part }] });
      const repository = part.toLowerCase();
      const published = publish(repository, wasm);
      registry.intercept(({ path }) =>
        path.endsWith(published[part])
          ? { status: 200, body: Buffer.alloc(wasm.length) }
          : "pass",
      );

      const { messages } = await program.call({
        module: { type: "OCI", oci: { ref: published.ref } },
      });

      expect(messages).toEqual([expect.stringMatching(/^FATAL: .*digest/)]);
    },
  );

  it("serves a cached private module only to steps with its credential", async ({
    onTestFinished,
  }) => {
    const guarded = await startScriptedRegistry();
    onTestFinished(() => guarded.stop());
    guarded.requireBasic(LOGIN);
    const { ref } = publish("private", await guest("v1/hello"), guarded);

    const permitted = await program.call({
      module: { type: "OCI", oci: { ref, credentials: "pull" } },
      credentials: { pull: LOGIN },
    });
    const anonymous = await program.call({
      module: { type: "OCI", oci: { ref } },
    });

    expect(permitted.messages).toEqual(["hello world"]);
    expect(anonymous.messages).toEqual([
      expect.stringMatching(/^FATAL: .*requires authentication/),
    ]);
  });

  it("runs an XR's hook under the restricted profile", async () => {
    const callHookThatAdds = async (name) => {
      const resource = { apiVersion: "v1", kind: "ConfigMap" };
      const desired = { resources: { [name]: { resource } } };
      const { ref } = publish(name, await cannedModule({ desired }));
      return await program.call({
        module: { type: "OCI", from: "spec.hook" },
        compositionPolicy: HOOK_POLICY,
        spec: { hook: { ref } },
      });
    };

    const accepted = await callHookThatAdds("hook-settings");
    const refused = await callHookThatAdds("database");

    expect(accepted.messages).toEqual([]);
    expect(accepted.response.desired?.resources).toHaveProperty(
      "hook-settings",
    );
    expect(refused.messages.at(-1)).toMatch(/^FATAL: .*"database".*hook-/);
  });
});
