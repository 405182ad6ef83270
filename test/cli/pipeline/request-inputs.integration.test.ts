import { beforeAll, describe, expect, it } from "vitest";

import { cannedModule, desiring } from "../../support/canned-module.js";
import { useInProcessWorkspace } from "../../support/harness/in-process.js";
import { composition, xr } from "../../support/buckets.js";

const NAME = "crossplane.io/composition-resource-name";
const MARK = "postgres";
/** An XR as stored in Git, without a UID. */
const fromGit = (name: string, spec = {}, metadata = {}) =>
  xr(name, spec, { uid: undefined, ...metadata });
const listOf = (...items: object[]) => ({
  apiVersion: "v1",
  kind: "List",
  items,
});
const secret = (name: string) => ({
  apiVersion: "v1",
  kind: "Secret",
  metadata: { name, namespace: "a" },
  stringData: { key: MARK },
});
const observed = (
  metadata: object,
  fields: object = { status: { engine: MARK } },
) => ({
  apiVersion: "rds.example.org/v1",
  kind: "Instance",
  metadata: {
    name: "db",
    namespace: "a",
    annotations: { [NAME]: "db" },
    ...metadata,
  },
  ...fields,
});
const ownedBy = (name: string) => ({
  ownerReferences: [
    { kind: "XBucket", name, uid: "from-the-cluster", controller: true },
  ],
});
const xrd = (spec: object) => ({
  apiVersion: "apiextensions.crossplane.io/v2",
  kind: "CompositeResourceDefinition",
  spec: {
    group: "example.org",
    names: { kind: "XBucket" },
    versions: [
      {
        name: "v1",
        schema: {
          openAPIV3Schema: { properties: { spec: { properties: spec } } },
        },
      },
    ],
  },
});

describe("render, module run and module compare", () => {
  const { run, write } = useInProcessWorkspace();
  const credentials = [
    { name: "db", source: "Secret", secretRef: { name: "db", namespace: "a" } },
  ];
  beforeAll(async () => {
    const [small, large] = ["small", "large"].map((size) => desiring({ size }));
    write("small.wasm", await cannedModule(small));
    write("old.wasm", await cannedModule(small, { when: MARK, then: large }));
    write("xr.yaml", fromGit("a/one"));
    write("composition.yaml", composition({ a: {} }));
    write("owned.yaml", observed(ownedBy("one")));
    write("unowned.yaml", observed({}));
    write(
      "details.yaml",
      listOf(
        observed(
          {},
          { spec: { writeConnectionSecretToRef: { name: "conn" } } },
        ),
        secret("conn"),
      ),
    );
    write("xrd.yaml", xrd({ engine: { default: MARK } }));
    write("context.json", { engine: MARK });
    write("secret.yaml", secret("db"));
    write("db.yaml", { abi: 1, requires: { credentials: ["db"] } });
    write(
      "policy.cedar",
      'permit (principal, action == Action::"spendCredential", resource);',
    );
  });

  const compare = (args: string) =>
    run(
      `module compare old.wasm small.wasm --composition composition.yaml ${args}`,
    );
  const all = async (args: string, file = "xr.yaml") => {
    const ended = await Promise.all([
      run(`render ${file} composition.yaml --module-dir . ${args}`),
      run(`module run old.wasm --xr ${file} ${args}`),
      compare(`--xrs ${file} ${args}`),
    ]);
    return ended.map(
      ({ code, stdout, stderr }) =>
        `${String(code)} ${/large|small|the same/u.exec(stdout)?.[0] ?? stderr}`,
    );
  };

  it("omit the test's marker value from the request when no input file or flag contains it", async () => {
    expect(await all("")).toEqual(["0 small", "0 small", "0 the same"]);
  });

  it.each([
    "--observed owned.yaml",
    "--observed-resources unowned.yaml",
    "--observed details.yaml",
    "--xrd xrd.yaml",
    `--context engine=${MARK}`,
    `--context-values engine=${MARK}`,
    "--context-files a=context.json",
  ])(
    "all three commands add the data from `%s` to the request",
    async (args) => {
      expect(await all(args)).toEqual(["0 large", "0 large", "1 large"]);
    },
  );

  it("each select an XR with --xr-name", async () => {
    write(
      "xrs.yaml",
      listOf(fromGit("a/one"), fromGit("a/two", { engine: MARK })),
    );

    expect(await all("--xr-name a/two", "xrs.yaml")).toEqual([
      "0 large",
      "0 large",
      "1 large",
    ]);
    expect(await all("--xr-name one", "xrs.yaml")).toEqual([
      "0 small",
      "0 small",
      "0 the same",
    ]);
  });

  it("each read step credentials from --function-credentials", async () => {
    const module = { type: "Path", path: "old.wasm", manifestPath: "db.yaml" };
    write("with-db.yaml", composition({ a: { module } }, { credentials }));
    const flags =
      "--sandbox-policy-file policy.cedar --function-credentials secret.yaml";

    const ended = await Promise.all([
      run(`render xr.yaml with-db.yaml --module-dir . ${flags}`),
      run(`module run old.wasm --manifest db.yaml ${flags}`),
      run(
        `module compare old.wasm small.wasm --old-manifest db.yaml --new-manifest db.yaml --xrs xr.yaml --composition with-db.yaml ${flags}`,
      ),
    ]);
    const without = await run(
      "module run old.wasm --manifest db.yaml --sandbox-policy-file policy.cedar",
    );

    expect(
      ended.map(({ code, stdout }) => [code, stdout.includes("large")]),
    ).toEqual([
      [0, true],
      [0, true],
      [1, true],
    ]);
    expect(without.stderr).toContain("--function-credentials");
  });

  it("do not suggest --function-credentials when only a key is missing", async () => {
    const fromCredential = { name: "db", key: "absent" };
    write("key.yaml", {
      abi: 1,
      requires: { env: [{ name: "KEY", fromCredential }] },
    });
    write("all.cedar", "permit (principal, action, resource);");

    const { code, stderr } = await run(
      "module run old.wasm --manifest key.yaml --sandbox-policy-file all.cedar --function-credentials secret.yaml",
    );

    expect(code).toBe(1);
    expect(stderr).toContain('has no key "absent"');
    expect(stderr).not.toContain("--function-credentials");
  });

  it("show the keys of connection details, and not their values", async () => {
    const connectionDetails = {
      user: Buffer.from("a"),
      password: Buffer.from("hunter2"),
    };
    write(
      "details/old.wasm",
      await cannedModule({ desired: { composite: { connectionDetails } } }),
    );

    const text = await run("module run details/old.wasm");
    const json = await run("module run details/old.wasm --output json");
    const rendered = await run(
      "render xr.yaml composition.yaml --module-dir details",
    );

    expect(text.stdout).toContain(
      "composite:\n  - password\n  - user\nkind: ConnectionDetails",
    );
    expect(JSON.parse(json.stdout).connectionDetails).toEqual({
      composite: ["password", "user"],
      resources: {},
    });
    expect(rendered.stderr).toContain("connection details password, user");
  });

  it.each(["defaultCompositionRef", "enforcedCompositionRef"])(
    "module compare selects the Composition that the XRD names in %s",
    async (field) => {
      const other = {
        ...composition({ a: null }),
        metadata: { name: "other" },
      };
      const definition = xrd({});
      definition.spec[field] = { name: "buckets" };
      write("two.yaml", listOf(other, composition({ a: {} })));
      write("selecting-xrd.yaml", definition);

      const { code, stdout, stderr } = await run(
        "module compare old.wasm small.wasm --xrs xr.yaml --composition two.yaml --xrd selecting-xrd.yaml",
      );

      expect(code, stderr).toBe(0);
      expect(stdout).toContain("the same");
    },
  );

  it("validate applies --xrd and --xr-name", async () => {
    write(
      "from.yaml",
      composition({ a: { module: { type: "Path", from: "spec.module" } } }),
    );
    write("module-xrd.yaml", xrd({ module: { default: "old.wasm" } }));
    write("xrs.yaml", listOf(fromGit("a/one"), fromGit("a/two")));
    const validate = (args: string) =>
      run(`validate from.yaml --module-dir . ${args}`);

    expect((await validate("--xr xrs.yaml --xr-name one")).code).toBe(1);
    expect(
      (await validate("--xr xrs.yaml --xr-name one --xrd module-xrd.yaml"))
        .code,
    ).toBe(0);
    expect(await validate("--xr-name one")).toMatchObject({
      code: 2,
      stderr: expect.stringContaining("needs --xr"),
    });
  });

  it("module run refuses inputs that --request would override", async () => {
    expect(
      await run("module run old.wasm --request xr.yaml --config '{a: 1}'"),
    ).toMatchObject({
      code: 2,
      stderr: expect.stringContaining("cannot be used with option '--config"),
    });
  });

  describe("module compare with several XRs", () => {
    beforeAll(() =>
      write("two.yaml", listOf(fromGit("a/one"), fromGit("a/two"))),
    );

    it.each([
      ["the controller's name", ownedBy("two")],
      ["the composite label", { labels: { "crossplane.io/composite": "two" } }],
    ])("matches an observed resource to its XR by %s", async (_, metadata) => {
      write(
        "observed.yaml",
        listOf(
          observed(metadata),
          observed({ name: "stray", ...ownedBy("gone") }),
        ),
      );

      const { stdout } = await compare(
        "--xrs two.yaml --observed observed.yaml",
      );

      expect(stdout).toMatch(/a\/one +the same\nXBucket\/a\/two +changes/u);
      expect(stdout).toContain(
        "does not observe for these XRs: Instance a/stray",
      );
    });

    it.each([
      [
        {},
        "cannot tell which XR Instance a/db belongs to",
        "names no owning XR",
      ],
      [
        ownedBy("gone"),
        "expected composed resources of the XRs in --xrs, got only Instance a/db",
        "belongs to an XR that is not in --xrs",
      ],
    ])("refuses an observed resource that $2", async (metadata, want) => {
      write("observed.yaml", observed(metadata));

      expect(
        await compare("--xrs two.yaml --observed observed.yaml"),
      ).toMatchObject({
        code: 2,
        stderr: expect.stringContaining(want),
      });
    });

    const manual = {
      compositionUpdatePolicy: "Manual",
      compositionRevisionRef: { name: "c-1" },
    };

    it("separately lists the XRs that a rollout would not affect", async () => {
      const spec = { engine: MARK };
      write(
        "many.yaml",
        listOf(
          fromGit("a/plain", spec),
          fromGit("a/first-revision", {
            ...spec,
            crossplane: { compositionUpdatePolicy: "Manual" },
          }),
          fromGit("a/going", spec, {
            deletionTimestamp: "2026-01-01T00:00:00Z",
          }),
          fromGit("a/held", spec, {
            annotations: { "crossplane.io/paused": "true" },
          }),
          fromGit("a/legacy", { ...spec, ...manual }),
          fromGit("a/stable", {
            ...spec,
            crossplane: {
              compositionRevisionSelector: {
                matchLabels: { channel: "stable" },
              },
            },
          }),
          fromGit("a/stays", { ...spec, crossplane: manual }),
        ),
      );

      const { summary, unaffected } = JSON.parse(
        (await compare("--xrs many.yaml --output json")).stdout,
      );

      expect(summary).toMatchObject({ total: 2, changed: 2 });
      expect(
        unaffected.map(({ resource, reason }) => `${resource}: ${reason}`),
      ).toEqual([
        "XBucket/a/going: being deleted",
        "XBucket/a/held: paused",
        "XBucket/a/legacy: stays on revision c-1 (compositionUpdatePolicy: Manual)",
        "XBucket/a/stable: selects revisions with channel=stable, a label that the Composition lacks",
        "XBucket/a/stays: stays on revision c-1 (compositionUpdatePolicy: Manual)",
      ]);
      expect(
        (await compare("--xrs many.yaml --output markdown")).stdout,
      ).toContain("\n  - `XBucket/a/held` `paused`");
      expect(
        (await compare("--xrs many.yaml --only XBucket/a/held")).code,
      ).toBe(1);
    });

    it("compares an XR with compositionUpdatePolicy Manual that chooses its own module, and exits with 2 if nothing is compared", async () => {
      write(
        "manual.yaml",
        fromGit("a/one", {
          engine: MARK,
          module: "old.wasm",
          crossplane: manual,
        }),
      );
      write(
        "from.yaml",
        composition({ a: { module: { type: "Path", from: "spec.module" } } }),
      );

      expect(
        (await compare("--xrs manual.yaml --composition from.yaml")).code,
      ).toBe(1);
      expect((await compare("--xrs manual.yaml")).code).toBe(2);
    });
  });
});
