import { generateKeyPairSync } from "node:crypto";

import { describe, expect, it, onTestFinished } from "vitest";

import {
  PushRegistry,
  REPOSITORY,
  Store,
} from "../../../loader/oci/push-registry.js";
import { sha256 } from "../../../support/digest.js";
import { guest } from "../../../support/guests.js";
import { inProcessProject } from "../../../support/harness/in-process.js";

describe("module push to a registry that serves only signed artifacts", () => {
  it("publishes precompiled code for the unsigned module, and names the digests and the referrers tag to sign", async () => {
    const store = new Store();
    const registry = await new PushRegistry(store, null).listen();
    onTestFinished(() => registry.close());
    registry.signed = new Set();
    // The fake registry accepts only image manifests, and the referrers tag has an index.
    registry.override = ({ body, method, target }) => {
      const tag = /sha256-\w+$/u.exec(target)?.[0];
      if (method !== "PUT" || tag === undefined) return null;
      store.manifests.set(tag, {
        bytes: body,
        mediaType: JSON.parse(String(body)).mediaType,
      });
      return { status: 201 };
    };
    const { privateKey } = generateKeyPairSync("ed25519");
    const { run } = inProcessProject({
      "a.wasm": await guest("v1/hello"),
      "ci.pem": privateKey.export({ type: "pkcs8", format: "pem" }),
    });

    const output = await run(
      `module push a.wasm ${registry.host}/${REPOSITORY}:v1 --compiled-code-key ci.pem`,
    );

    const [module, code] = output.match(/(?<=the registry has )sha256:\w+/gu);
    const { bytes, mediaType } = store.manifests.get("v1");
    expect(module).toBe(sha256(bytes));
    expect(JSON.parse(String(store.manifests.get(code).bytes)).subject).toEqual(
      { digest: module, mediaType, size: bytes.length },
    );

    registry.signed.add(module);
    expect(
      await run(
        `module push a.wasm ${registry.host}/${REPOSITORY}:v1 --compiled-code-key ci.pem`,
        2,
      ),
    ).toMatch(new RegExp(`:${module.replace(":", "-")} .*sign that tag`, "u"));
  });
});
