import { writeFileSync } from "node:fs";
import { join } from "node:path";

import { beforeAll, describe, expect, it, onTestFinished } from "vitest";

import { cannedModule } from "../../support/canned-module.js";
import { startScriptedRegistry } from "../../support/harness/registry/scripted-registry.js";
import { usePrograms } from "../../support/harness/programs.js";

const NAMES = ["db", "cmdb", "admin", "pull"];
const forbid = (name: string) =>
  `forbid (principal, action == Action::"spendCredential", resource == Credential::"${name}");`;
const PERMIT_ALL =
  'permit (principal, action == Action::"spendCredential", resource);';

/** A module that reports whether its request has the credential `name`. */
function detector(name: string) {
  const responseWith = (message: string) => ({
    results: [{ severity: 3, message }],
  });
  const when = `value-of-${name}`;
  return cannedModule(responseWith("absent"), {
    when,
    then: responseWith("present"),
  });
}

describe('requires.credentials: ["*"]', () => {
  const programs = usePrograms("suite");
  const at = (name: string) => join(programs.dir(), name);
  const operatorPolicy = () => ["--sandbox-policy-file", at("policy.cedar")];
  beforeAll(() => {
    writeFileSync(at("policy.cedar"), PERMIT_ALL + forbid("admin"));
  });

  /** Returns the credentials that reach a module under `serve`, or the fatal result. */
  async function received(
    flags: readonly string[],
    requested: readonly string[],
    stepNames = NAMES,
  ) {
    const registry = await startScriptedRegistry();
    onTestFinished(() => registry.stop());
    const server = await programs.start(flags);
    const seen: string[] = [];
    for (const name of NAMES) {
      const { manifestDigest } = registry.addModule(name, {
        wasm: await detector(name),
        manifest: JSON.stringify({
          abi: 1,
          requires: { credentials: requested },
        }),
      });
      const ref = `${registry.authority}/${name}@${manifestDigest}`;
      const [message] = (
        await server.call({
          module: { type: "OCI", oci: { ref, credentials: "pull" } },
          compositionPolicy: PERMIT_ALL + forbid("cmdb"),
          credentials: Object.fromEntries(
            stepNames.map((one) => [
              one,
              { username: "user", password: `value-of-${one}` },
            ]),
          ),
        })
      ).messages;
      if (message.startsWith("FATAL")) return message;
      if (message === "present") seen.push(name);
    }
    await server.stop();
    return seen;
  }

  it("forwards the credentials that both policies permit, but never the pull credential", async () => {
    expect(await received(operatorPolicy(), ["*"], ["db", "pull"])).toEqual([
      "db",
    ]);
  });

  it("refuses the credentials that either policy denies, and all of them without an operator policy", async () => {
    expect(await received(operatorPolicy(), ["*"])).toContain(
      'credentials "admin", "cmdb", because a policy',
    );
    expect(await received([], ["*"])).toContain(
      'credentials "admin", "cmdb", "db", because a policy',
    );
  });

  it("runs without forwarding anything when the step has only a pull credential", async () => {
    expect(await received(operatorPolicy(), ["*"], ["pull"])).toEqual([]);
    expect(await received([], ["*"], ["pull"])).toEqual([]);
  });

  it("still requires a credential that the manifest also lists by name", async () => {
    expect(await received(operatorPolicy(), ["*", "db"], ["pull"])).toContain(
      'requires.credentials[1]: the request carries no credential "db"',
    );
  });
});
