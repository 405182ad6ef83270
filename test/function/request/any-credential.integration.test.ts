import { writeFileSync } from "node:fs";
import { join } from "node:path";

import { beforeAll, describe, expect, it, onTestFinished } from "vitest";
import { stringify } from "yaml";

import { cannedModule } from "../../support/canned-module.js";
import { run } from "../../support/examples.js";
import { startScriptedRegistry } from "../../support/harness/registry/scripted-registry.js";
import { usePrograms } from "../../support/harness/programs.js";
import { PROGRAM } from "../../support/harness/command.js";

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
    expect(await received(operatorPolicy(), ["*"])).toEqual(["db"]);
  });

  it("runs without forwarding anything when there are no credentials or no operator policy", async () => {
    expect(await received(operatorPolicy(), ["*"], ["pull"])).toEqual([]);
    expect(await received([], ["*"])).toEqual([]);
  });

  it("still requires a credential that the manifest also lists by name", async () => {
    expect(await received(operatorPolicy(), ["*", "db"], ["pull"])).toContain(
      'requires.credentials[1]: the request carries no credential "db"',
    );
  });

  describe.each([
    {
      name: "requires no credentials",
      manifest: "abi: 1",
      want: "credentials=admin,db",
    },
    {
      name: "requires all credentials",
      manifest: 'abi: 1\nrequires: {credentials: ["*"]}',
      want: "does not permit them credentials=admin",
    },
  ])("when the module manifest $name", ({ manifest, want }) => {
    const names = ["admin", "db"];
    const write = (name: string, ...documents: object[]) =>
      writeFileSync(
        at(name),
        documents.map((one) => stringify(one)).join("---\n"),
      );
    beforeAll(async () => {
      const type = { apiVersion: "example.org/v1", kind: "App" };
      const secretOf = (name: string) => ({ name, namespace: "default" });
      writeFileSync(at("module.wasm"), await detector("db"));
      writeFileSync(at("wasmfn.yaml"), manifest);
      write("xr.yaml", { ...type, metadata: { name: "app" } });
      write(
        "secrets.yaml",
        ...names.map((name) => ({
          apiVersion: "v1",
          kind: "Secret",
          metadata: secretOf(name),
          stringData: { password: `value-of-${name}` },
        })),
      );
      const credentials = names.map((name) => ({
        name,
        source: "Secret",
        secretRef: secretOf(name),
      }));
      write("composition.yaml", {
        apiVersion: "apiextensions.crossplane.io/v1",
        kind: "Composition",
        metadata: { name: "app" },
        spec: {
          compositeTypeRef: type,
          mode: "Pipeline",
          pipeline: [{ step: "s", functionRef: { name: "fn" }, credentials }],
        },
      });
    });

    it.each(["render", "module run"])(
      "%s prints the withheld-credentials warning",
      async (command) => {
        const inputs =
          command === "render"
            ? [
                at("xr.yaml"),
                at("composition.yaml"),
                `--function-module=fn=${at("module.wasm")}`,
              ]
            : [at("module.wasm")];

        const { code, output } = await run(
          process.execPath,
          [
            PROGRAM,
            ...command.split(" "),
            ...inputs,
            "--function-credentials",
            at("secrets.yaml"),
            ...operatorPolicy(),
          ],
          { XDG_CACHE_HOME: at("user-cache") },
        );

        expect(code, output).toBe(0);
        expect(output).toContain(want);
        expect(output).not.toContain("value-of");
      },
    );
  });
});
