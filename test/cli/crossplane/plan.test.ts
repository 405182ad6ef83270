import { readFile } from "node:fs/promises";
import { join } from "node:path";

import { describe, expect, it } from "vitest";

import { Severity } from "../../../src/gen/run_function_pb.js";
import {
  compositionYaml,
  configMap,
  desiring,
  identity,
  observedAs,
  rig,
  run,
  serve,
  useRig,
  warningsIn,
  write,
  writeList,
  xrYaml,
} from "../render/fixtures.js";

const database = { apiVersion: "rds.example.org/v1", kind: "Instance" };
const secret = { apiVersion: "v1", kind: "Secret" };

async function observe(...objects: object[]): Promise<string> {
  return `--observed-resources=${await writeList("observed.yaml", ...objects)}`;
}

function planIn(stderr: string): string[] {
  return [...stderr.matchAll(/^render: plan: (.*)$/gmu)].map(([, one]) => one);
}

/** Gives the XR the references that Crossplane stores. */
async function reference(...resourceRefs: object[]): Promise<void> {
  const own = `crossplane: ${JSON.stringify({ resourceRefs })}`;
  await write("xr.yaml", xrYaml.replace("size: 3", own));
}

describe("cli/render plan", () => {
  useRig();

  it("lists what is created, kept, left behind and deleted, and leaves stdout unchanged", async () => {
    await serve(() =>
      desiring({
        added: { ...configMap, metadata: { name: "added" } },
        kept: { ...database, apiVersion: "rds.example.org/v2" },
        login: secret,
        moved: { ...database, apiVersion: "rds.m.example.org/v1" },
      }),
    );
    const observed = await observe(
      observedAs("database", database),
      observedAs("kept", database),
      observedAs("login", configMap),
      observedAs("moved", database),
    );

    const { code, stderr, stdout } = await run(observed);

    expect(code).toBe(0);
    expect(planIn(stderr)).toEqual([
      'create "added" (ConfigMap team-a/added)',
      'create "login" (Secret team-a/login-1)',
      'create "moved" (Instance team-a/moved-1)',
      'keep "kept" (Instance team-a/kept-1)',
      'leave behind "login" (ConfigMap team-a/login-1): the desired resource is of another kind',
      'leave behind "moved" (Instance team-a/moved-1): the desired resource is of another kind',
      'delete "database" (Instance team-a/database-1): no step returns it',
      "Crossplane would create 3, keep 1, leave behind 2, delete 1",
    ]);
    expect(warningsIn(stderr)).toEqual([
      expect.stringMatching(/^"login" .* left behind without a reference/u),
      expect.stringMatching(/^"moved" .* left behind without a reference/u),
    ]);
    expect(await run(observed, "--quiet")).toMatchObject({
      stderr: "",
      stdout,
    });
  });

  it("is not printed without observed resources, or after a fatal result", async () => {
    await serve((_request, call) =>
      call === 1
        ? desiring({ a: configMap })
        : { results: [{ severity: Severity.FATAL, message: "no" }] },
    );

    const plain = await run();
    const failed = await run(await observe(observedAs("a", configMap)));

    expect(plain.stderr).toBe("");
    expect({ code: failed.code, plan: planIn(failed.stderr) }).toEqual({
      code: 1,
      plan: [],
    });
  });

  it("names the step that drops a resource", async () => {
    await write("composition.yaml", compositionYaml("", "", "", ""));
    await serve((_request, call) => (call <= 2 ? desiring({ database }) : {}));

    const { stderr } = await run(
      await observe(observedAs("database", database)),
    );

    expect(stderr).toContain('the step "step-3" does not return it');
  });

  it("deletes a resource that moves to another name in the pipeline, even if its object name stays", async () => {
    await serve(() =>
      desiring({ db: { ...database, metadata: { name: "database-1" } } }),
    );

    const { stderr } = await run(
      await observe(observedAs("database", database)),
    );

    expect(planIn(stderr).at(-1)).toBe("Crossplane would create 1, delete 1");
  });

  it.each([
    [{ deletionPolicy: "Orphan" }, true],
    [{ managementPolicies: ["Observe", "Update"] }, true],
    [{ managementPolicies: ["*"], deletionPolicy: "Delete" }, false],
    [{ managementPolicies: ["Delete"], deletionPolicy: "Orphan" }, false],
  ])("says whether %j keeps the external resource", async (spec, isKept) => {
    await serve(identity);

    const { stderr } = await run(
      await observe(observedAs("database", { ...database, spec })),
    );

    expect(stderr.includes("keeps the external resource")).toBe(isKept);
  });

  it("warns about an exported resource without a controller, and one that is being deleted", async () => {
    await serve(() => desiring({ b: configMap }));

    const { stderr } = await run(
      await observe(
        observedAs("a", configMap, { uid: "1" }),
        observedAs("b", configMap, {
          deletionTimestamp: "2026-01-01T00:00:00Z",
        }),
        observedAs("handwritten", configMap),
      ),
    );

    expect(warningsIn(stderr)).toEqual([
      expect.stringMatching(/^"b" .* is being deleted/u),
      expect.stringMatching(/^"a" .* has no controller reference/u),
    ]);
  });

  it("observes the referenced one of two resources with one name in the pipeline", async () => {
    await reference({ ...secret, name: "login-1" });
    await serve(() => desiring({ login: secret }));
    const both = [observedAs("login", secret), observedAs("login", configMap)];

    for (const objects of [both, both.toReversed()]) {
      const { stderr } = await run(await observe(...objects));

      expect(planIn(stderr)).toEqual([
        'keep "login" (Secret team-a/login-1)',
        "Crossplane would keep 1",
      ]);
    }
  });

  describe("--fail-on-delete", () => {
    it("exits with 1 after the output, and names the resource even with --quiet", async () => {
      await serve(identity);
      const observed = await observe(observedAs("database", database));

      const result = await run(observed, "--fail-on-delete", "--quiet");

      expect(result).toMatchObject({
        code: 1,
        documents: [{ kind: "XThing" }],
        stderr:
          'render: --fail-on-delete: Crossplane would delete "database" (Instance team-a/database-1)\n',
      });
    });

    it("passes if every resource is kept", async () => {
      await reference({ ...database, name: "database-1" });
      await serve(() => desiring({ database, added: configMap }));
      const observed = await observe(observedAs("database", database));

      expect(await run(observed, "--fail-on-delete")).toMatchObject({
        code: 0,
      });
    });

    it("passes for an exported XR that composes nothing yet", async () => {
      await reference();
      await serve(() => desiring({ database }));

      expect(await run(await observe(), "--fail-on-delete")).toMatchObject({
        code: 0,
      });
    });

    it("exits with 2 if nothing is observed", async () => {
      await serve(identity);
      const elsewhere = observedAs("a", configMap, { namespace: "other" });

      for (const flags of [[], [await observe(elsewhere)]])
        expect(await run(...flags, "--fail-on-delete")).toMatchObject({
          code: 2,
          stderr: expect.stringContaining("--observed-resources, got none"),
        });
    });

    it("exits with 2 if the export lacks a resource that the XR references", async () => {
      await reference(
        { ...configMap, name: "a-1" },
        { ...database, name: "forgotten" },
      );
      await serve(() => desiring({ a: configMap }));
      const observed = await observe(observedAs("a", configMap));

      const warned = await run(observed);
      const failed = await run(observed, "--fail-on-delete");

      expect(warned.code).toBe(0);
      expect(warningsIn(warned.stderr)).toEqual([
        expect.stringContaining(
          "resourceRefs list Instance team-a/forgotten, which",
        ),
      ]);
      expect(failed.code).toBe(2);
    });
  });
});

describe("cli/render --skip-function", () => {
  useRig();

  const withAutoReady = () =>
    write(
      "composition.yaml",
      `${compositionYaml("")}  - step: ready
    functionRef: {name: function-auto-ready}
    credentials: [{name: a, source: Secret, secretRef: {namespace: a, name: a}}]
`,
    );

  it("runs the other steps, and marks both outputs as partial", async () => {
    await withAutoReady();
    const requests = await serve(() => desiring({ a: configMap }));

    const { code, documents, stderr, stdout } = await run(
      "--skip-function=function-auto-ready",
      await observe(observedAs("b", configMap)),
    );

    const notice =
      'the output is partial: it lacks the resources, readiness and status from the skipped step "ready" ("function-auto-ready"), and a deletion may be missed, because a skipped step can remove resources';
    expect({ code, calls: requests.length }).toEqual({ code: 0, calls: 1 });
    expect(documents).toMatchObject([{ kind: "XThing" }, configMap]);
    expect(stdout.split("\n", 2)).toEqual(["---", `# ${notice}`]);
    expect(warningsIn(stderr)).toEqual([notice]);
    expect(stderr).toContain("no step returns it, unless a skipped step would");
  });

  it.each([
    [["--skip-function=auto-ready"], 'expected "fn", "function-auto-ready"'],
    [
      ["--skip-function=fn", "--skip-function=function-auto-ready"],
      "every step",
    ],
    [["--skip-function=fn", "--function-module=fn=a.wasm"], "expected one"],
  ])("refuses %j", async (flags, message) => {
    await withAutoReady();

    expect(await run(...flags)).toMatchObject({
      code: 2,
      stderr: expect.stringContaining(message),
    });
  });
});

describe("cli/render --save-request", () => {
  useRig();

  const saved = async () => await readFile(join(rig.dir, "saved.json"), "utf8");
  const save = (...flags: string[]) =>
    run(`--save-request=${join(rig.dir, "saved.json")}`, ...flags);

  it("saves the failing step's request, with earlier steps' output and no secret", async () => {
    const credentials =
      "credentials: [{name: db, source: Secret, secretRef: {namespace: a, name: db}}]";
    await write("composition.yaml", compositionYaml("", credentials, ""));
    const secrets = await writeList("secrets.yaml", {
      ...secret,
      metadata: { namespace: "a", name: "db" },
      stringData: { password: "credential-classified" },
    });
    await serve((_request, call) =>
      call === 1
        ? {
            ...desiring({
              a: { ...secret, stringData: { a: "own-classified" } },
            }),
            context: { zone: "first", copy: "credential-classified" },
          }
        : { results: [{ severity: Severity.FATAL, message: "no" }] },
    );

    const { code, stderr } = await save("--function-credentials", secrets);

    expect(code).toBe(1);
    expect(stderr).toContain('saved the request of the step "step-2"');
    expect(JSON.parse(await saved())).toMatchObject({
      context: { zone: "first" },
      credentials: { db: { credentialData: { data: { password: /./u } } } },
      desired: { resources: { a: { resource: secret } } },
    });
    expect(await saved()).not.toContain("classified");
    expect(await saved()).not.toContain(btoa("credential-classified"));
  });

  it("saves the last step's request if none fails", async () => {
    await write("composition.yaml", compositionYaml("", ""));
    await serve(() => desiring({ a: configMap }));

    expect(await save()).toMatchObject({ code: 0 });
    expect(JSON.parse(await saved())).toHaveProperty("desired.resources.a");
  });

  it("refuses to overwrite an input file", async () => {
    const { code } = await run(`--save-request=${join(rig.dir, "xr.yaml")}`);

    expect(code).toBe(2);
    expect(await readFile(join(rig.dir, "xr.yaml"), "utf8")).toBe(xrYaml);
  });
});
