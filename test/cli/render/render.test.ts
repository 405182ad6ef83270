import { mkdir, writeFile } from "node:fs/promises";
import { join } from "node:path";

import { Command } from "commander";
import { describe, expect, it, onTestFinished } from "vitest";
import { type Document, parseAllDocuments } from "yaml";

import { addRenderCommand } from "../../../src/cli/render.js";
import {
  Capability,
  Ready,
  Severity,
} from "../../../src/gen/run_function_pb.js";
import { captureWrites } from "../../support/output/captured-writes.js";
import { serveFunction } from "../function-server.js";
import {
  clock,
  compositionYaml,
  configMap,
  functionsYaml,
  identity,
  rig,
  run,
  runWith,
  serve,
  useRig,
  withoutPlan,
  write,
  xrYaml,
} from "./fixtures.js";

describe("cli/render", () => {
  useRig();

  it("prints the XR and its composed resources as Crossplane would apply them", async () => {
    await serve(() => ({
      desired: {
        composite: {
          resource: {
            spec: { ignored: true },
            status: { ratio: 1.5, count: 3, large: 1e21 },
          },
        },
        resources: {
          b: {
            resource: { ...configMap, data: { a: "yes", n: "0755" } },
            ready: Ready.TRUE,
          },
          a: {
            resource: {
              ...configMap,
              metadata: { name: "mine", labels: { mine: "1" } },
            },
            ready: Ready.TRUE,
          },
        },
      },
    }));

    const { code, stdout, stderr } = await run();

    expect({ code, stderr }).toEqual({
      code: 0,
      stderr:
        "render: warning: Crossplane ignores the desired XR's spec.ignored: a function can set only the XR's status [field-ignored]\n",
    });
    expect(stdout).toBe(`---
apiVersion: example.org/v1
kind: XThing
metadata:
  name: thing
  namespace: team-a
spec:
  crossplane:
    resourceRefs:
      - apiVersion: v1
        kind: ConfigMap
        name: mine
      - apiVersion: v1
        kind: ConfigMap
        name: thing-efa26b8f087e
status:
  conditions:
    - lastTransitionTime: "2024-01-01T00:00:00Z"
      reason: WatchCircuitClosed
      status: "True"
      type: Responsive
    - lastTransitionTime: "2024-01-01T00:00:00Z"
      reason: ReconcileSuccess
      status: "True"
      type: Synced
    - lastTransitionTime: "2024-01-01T00:00:00Z"
      reason: Available
      status: "True"
      type: Ready
  count: 3
  large: 1e+21
  ratio: 1.5
---
apiVersion: v1
kind: ConfigMap
metadata:
  annotations:
    crossplane.io/composition-resource-name: a
  labels:
    crossplane.io/composite: thing
    mine: "1"
  name: mine
  namespace: team-a
  ownerReferences:
    - apiVersion: example.org/v1
      blockOwnerDeletion: true
      controller: true
      kind: XThing
      name: thing
      uid: 1f0a367a-a3b9-5c8d-956c-43970bcdebcc
---
apiVersion: v1
data:
  a: "yes"
  "n": "0755"
kind: ConfigMap
metadata:
  annotations:
    crossplane.io/composition-resource-name: b
  generateName: thing-
  labels:
    crossplane.io/composite: thing
  name: thing-efa26b8f087e
  namespace: team-a
  ownerReferences:
    - apiVersion: example.org/v1
      blockOwnerDeletion: true
      controller: true
      kind: XThing
      name: thing
      uid: 1f0a367a-a3b9-5c8d-956c-43970bcdebcc
`);
  });

  it("sends the same request as Crossplane", async () => {
    const requests = await serve(identity);
    await write(
      "composition.yaml",
      compositionYaml(
        "input: {apiVersion: x/v1, kind: Input, config: {size: 1}}",
      ),
    );

    const { code } = await run();

    expect(code).toBe(0);
    expect(requests).toHaveLength(1);
    const [request] = requests;
    expect(request?.meta?.tag).toMatch(/^[0-9a-f]{64}$/);
    expect(request?.meta?.capabilities).toEqual([
      Capability.CAPABILITIES,
      Capability.REQUIRED_RESOURCES,
      Capability.CREDENTIALS,
      Capability.CONDITIONS,
      Capability.REQUIRED_SCHEMAS,
    ]);
    expect(request?.observed?.composite?.resource).toEqual({
      apiVersion: "example.org/v1",
      kind: "XThing",
      metadata: {
        name: "thing",
        namespace: "team-a",
        uid: "1f0a367a-a3b9-5c8d-956c-43970bcdebcc",
        resourceVersion: "999",
        labels: { "crossplane.io/composite": "thing" },
        finalizers: ["composite.apiextensions.crossplane.io"],
      },
      spec: {
        size: 3,
        crossplane: {
          compositionRef: { name: "things" },
          compositionUpdatePolicy: "Automatic",
        },
      },
      status: {
        old: true,
        conditions: [
          {
            type: "Responsive",
            status: "True",
            reason: "WatchCircuitClosed",
            lastTransitionTime: "2024-01-01T00:00:00Z",
          },
        ],
      },
    });
    expect(request?.desired).toBeDefined();
    expect(request?.context).toEqual({});
    expect(request?.input).toEqual({
      apiVersion: "x/v1",
      kind: "Input",
      config: { size: 1 },
    });
  });

  it("reads YAML as Kubernetes does", async () => {
    const requests = await serve(identity);
    await write(
      "composition.yaml",
      compositionYaml(
        "input: {on: yes, mode: 0755, time: 1:30, day: 2001-01-01}",
      ),
    );

    const { code } = await run();

    expect(code).toBe(0);
    expect(requests[0]?.input).toEqual({
      true: true,
      mode: 493,
      time: "1:30",
      day: "2001-01-01",
    });
  });

  it("gives equal requests the same meta.tag and different requests different tags", async () => {
    const requests = await serve(identity);
    await write("composition.yaml", compositionYaml("input: {a: 1, b: 2}"));
    await run();
    await write("composition.yaml", compositionYaml("input: {b: 2, a: 1}"));
    await run();
    await write("composition.yaml", compositionYaml("input: {b: 2, a: 3}"));
    await run();

    const [first, second, third] = requests.map(({ meta }) => meta?.tag);

    expect(second).toBe(first);
    expect(third).not.toBe(first);
  });

  it("calls a function that only serves v1beta1", async () => {
    const requests = await serve(identity, "v1beta1");

    const { code } = await run();

    expect(code).toBe(0);
    expect(requests).toHaveLength(1);
  });

  it("passes desired state and context, including unknown fields, to the next step", async () => {
    await write("composition.yaml", compositionYaml("", ""));
    // RunFunctionResponse{desired{resources["a"]{resource{}, field 1023}}, context{}}
    const unknown = [0xfa, 0x3f, 0x01, 0x07];
    const entry = [0x0a, 1, 0x61, 0x12, unknown.length, ...unknown];
    const desired = [0x12, entry.length, ...entry];
    const bytes = new Uint8Array([0x12, desired.length, ...desired, 0x22, 0]);
    const requests = await serve((_request, n) =>
      n === 1 ? bytes : { context: { k: "v" } },
    );

    const { code, documents } = await run("-c");

    expect(code).toBe(0);
    expect(requests[1]?.context).toEqual({});
    expect(requests[1]?.desired?.resources["a"]?.$unknown).toMatchObject([
      { no: 1023 },
    ]);
    // The second step returned no desired state, so no resource remains.
    expect(documents).toMatchObject([
      { kind: "XThing" },
      {
        apiVersion: "render.crossplane.io/v1beta1",
        kind: "Context",
        fields: { k: "v" },
      },
    ]);
  });

  it("builds the initial context from flags, with values overriding files", async () => {
    const requests = await serve(identity);
    const file = await write("env.json", '{"from": "file"}');

    const { code } = await run(
      `--context-files=a=${file}`,
      `--context-files=b=${file}`,
      '--context-values=b={"from": "flag"}',
      "--context-values=c=x=y",
    );

    expect(code).toBe(0);
    expect(requests[0]?.context).toEqual({
      a: { from: "file" },
      b: { from: "flag" },
      c: "x=y",
    });
  });

  it("sends observed resources to the function and keeps their names", async () => {
    const requests = await serve(() => ({
      desired: {
        resources: {
          a: { resource: { ...configMap, metadata: { name: "other" } } },
        },
      },
    }));
    await mkdir(join(rig.dir, "observed"));
    await write(
      "observed/one.yml",
      `
apiVersion: v1
kind: ConfigMap
metadata:
  name: thing-x7k2p
  generateName: thing-
  annotations: {crossplane.io/composition-resource-name: a}
`,
    );
    await write("observed/notes.txt", "not: [yaml");

    const { code, documents } = await run("-o", join(rig.dir, "observed"));

    expect(code).toBe(0);
    expect(requests[0]?.observed?.resources["a"]?.resource).toMatchObject({
      metadata: { name: "thing-x7k2p" },
    });
    expect(documents[1]).toMatchObject({
      metadata: {
        name: "thing-x7k2p",
        generateName: "thing-",
        namespace: "team-a",
      },
    });
  });

  it("accepts its own output as observed resources", async () => {
    const requests = await serve(() => ({
      desired: {
        composite: { resource: { status: { ready: "yes" } } },
        resources: { a: { resource: configMap }, b: { resource: configMap } },
      },
      context: { key: "value" },
      results: [{ severity: Severity.NORMAL, message: "said" }],
    }));
    const { stdout } = await run("-r", "-c", "-x");
    const output = await write("output.yaml", stdout);

    const again = await run("-r", "-c", "-x", "-o", output);

    expect(again).toMatchObject({ code: 0, stdout });
    expect(withoutPlan(again.stderr)).toBe("");
    expect(requests[1]?.observed?.resources).toEqual({
      a: expect.objectContaining({}) as unknown,
      b: expect.objectContaining({}) as unknown,
    });
  });

  it("reads observed resources from a kubectl List and ignores the XR in it", async () => {
    const requests = await serve(identity);
    const observed = await write(
      "observed.yaml",
      `
apiVersion: v1
kind: List
metadata: {resourceVersion: ""}
items:
- apiVersion: example.org/v1
  kind: XThing
  metadata: {name: thing, namespace: team-a, uid: "1"}
- apiVersion: v1
  kind: ConfigMap
  metadata:
    name: thing-abcde
    annotations: {crossplane.io/composition-resource-name: a}
- apiVersion: example.org/v1
  kind: XThing
  metadata:
    name: inner
    annotations: {crossplane.io/composition-resource-name: b}
`,
    );

    const { code } = await run("-o", observed);

    expect(code).toBe(0);
    expect(requests[0]?.observed?.resources).toMatchObject({
      a: { resource: { metadata: { name: "thing-abcde" } } },
      b: { resource: { metadata: { name: "inner" } } },
    });
  });

  it("resolves step credentials from --function-credentials", async () => {
    const requests = await serve(identity);
    await write(
      "composition.yaml",
      compositionYaml(
        "credentials:\n- {name: db, source: Secret, secretRef: {namespace: ops, name: pw}}\n- {name: none, source: None}",
      ),
    );
    const secrets = await write(
      "secrets.yaml",
      `
apiVersion: v1
kind: Secret
metadata: {namespace: ops, name: pw}
data: {user: YWRtaW4=, pass: aHVudGVyMi1vbGQ=}
stringData: {pass: hunter2}
`,
    );

    const { code } = await run("--function-credentials", secrets);

    expect(code).toBe(0);
    const credentials = requests[0]?.credentials ?? {};
    expect(Object.keys(credentials)).toEqual(["db"]);
    const data = credentials["db"]?.source.value?.data ?? {};
    const text = new TextDecoder();
    expect(Object.entries(data).map(([k, v]) => [k, text.decode(v)])).toEqual([
      ["pass", "hunter2"],
      ["user", "admin"],
    ]);
  });

  it("omits an optional credential whose Secret is missing", async () => {
    const requests = await serve(identity);
    await write(
      "composition.yaml",
      compositionYaml(
        "credentials:\n- {name: db, source: Secret, resolvePolicy: Optional, secretRef: {namespace: ops, name: pw}}",
      ),
    );

    expect(await run()).toMatchObject({ code: 0, stderr: "" });
    expect(requests[0]?.credentials).toEqual({});
  });

  it("needs no Functions file with --target", async () => {
    const requests = await serve(identity);

    const files = ["xr.yaml", "composition.yaml"].map((name) =>
      join(rig.dir, name),
    );

    expect(await runWith(files)).toMatchObject({ code: 0, stderr: "" });
    expect(requests).toHaveLength(1);
  });

  it("calls a function that --target names at its own address", async () => {
    await write(
      "composition.yaml",
      `${compositionYaml("")}  - {step: b, functionRef: {name: other}}\n`,
    );
    const requests = await serve(identity);
    const other = await serveFunction(identity);
    onTestFinished(() => other.close());
    const target = `127.0.0.1:${other.port}`;

    const named = await run(`--target=other=${target}`);
    const misspelled = await run(`--target=ohter=${target}`);

    expect(named).toMatchObject({ code: 0, stderr: "" });
    expect([requests.length, other.requests.length]).toEqual([1, 1]);
    expect(misspelled).toMatchObject({
      code: 2,
      stderr: expect.stringContaining(
        '--target: no step calls the function "ohter"',
      ),
    });
  });

  it("fails with a hint when a function other than function-wasm has no target", async () => {
    await write(
      "composition.yaml",
      compositionYaml("").replace("name: fn}", "name: function-auto-ready}"),
    );

    const files = ["xr.yaml", "composition.yaml"].map((name) =>
      join(rig.dir, name),
    );
    const { code, stderr } = await runWith(files);

    expect(code).toBe(2);
    expect(stderr).toMatch(
      /^render: the pipeline names the function "function-auto-ready", .* --target; or .* --function-module "function-auto-ready=<file or OCI reference>"\n$/u,
    );
  });

  describe("a file with several Compositions", () => {
    const named = (name: string, channel: string, kind = "XThing") =>
      compositionYaml(`input: {apiVersion: a/v1, kind: In, from: ${name}}`)
        .replace("name: things", `name: ${name}`)
        .replace("stable", channel)
        .replace("kind: XThing", `kind: ${kind}`);
    const choosing = (spec: string) => `${xrYaml.replace("size: 3", spec)}`;

    it.each([
      { by: "kind", spec: "size: 3", others: [named("b", "stable", "XOther")] },
      {
        by: "compositionRef",
        spec: "crossplane: {compositionRef: {name: a}}",
        others: [named("b", "stable")],
      },
      {
        by: "compositionSelector",
        spec: "compositionSelector: {matchLabels: {channel: stable}}",
        others: [named("b", "beta")],
      },
      {
        by: "being the only Composition",
        spec: "size: 3",
        others: [functionsYaml],
      },
    ])("runs the Composition selected by $by", async ({ spec, others }) => {
      const requests = await serve(identity);
      await write("xr.yaml", choosing(spec));
      await write(
        "composition.yaml",
        [...others, named("a", "stable")].join("---"),
      );

      expect(await run()).toMatchObject({ code: 0, stderr: "" });
      expect(requests.map(({ input }) => input)).toMatchObject([{ from: "a" }]);
    });

    it.each([
      {
        name: "several match the XR",
        spec: "size: 3",
        want: "more than one Composition matches XThing thing, of Composition a, Composition b: choose one by compositionRef.name",
      },
      {
        name: "none matches the XR's compositionRef",
        spec: "crossplane: {compositionRef: {name: c}}",
        want: "no Composition matches XThing thing",
      },
    ])(
      "fails and lists the Compositions when $name",
      async ({ spec, want }) => {
        await write("xr.yaml", choosing(spec));
        await write(
          "composition.yaml",
          [named("a", "stable"), named("b", "stable")].join("---"),
        );

        const { code, stderr } = await run();

        expect(code).toBe(2);
        expect(stderr).toContain(want);
      },
    );
  });

  describe("a step that names a package", () => {
    const functionOf = (name: string, reference: string) => `
apiVersion: pkg.crossplane.io/v1
kind: Function
metadata: {name: ${name}, annotations: {render.crossplane.io/runtime: Development}}
spec: {package: "${reference}"}
`;
    const naming = (reference: string) =>
      write(
        "composition.yaml",
        compositionYaml("").replace(
          "functionRef: {name: fn}",
          `function: "${reference}"`,
        ),
      );

    it.each([
      {
        name: "in any version",
        references: ["example.org:5000/a/fn:v1", "example.org:5000/a/other:v1"],
      },
      {
        name: "in the exact version, if there are several",
        references: [
          "example.org:5000/a/fn@sha256:00",
          "example.org:5000/a/fn@sha256:01",
        ],
      },
    ])("calls the Function with that package $name", async ({ references }) => {
      const requests = await serve(identity);
      await naming("example.org:5000/a/fn@sha256:00");
      await write(
        "functions.yaml",
        references.map((each, i) => functionOf(`f${i}`, each)).join("---"),
      );

      expect(await run()).toMatchObject({ code: 0, stderr: "" });
      expect(requests).toHaveLength(1);
    });

    it("fails when no Function has that package", async () => {
      await naming("example.org/a/fn@sha256:00");

      const { code, stderr } = await run();

      expect(code).toBe(2);
      expect(stderr).toContain(
        'the pipeline names the function "example.org/a/fn@sha256:00", and ',
      );
      expect(stderr).toContain(
        "holds none of that package, but Function fn: add it",
      );
    });
  });

  it("applies the -a annotations to every Function", async () => {
    await serve(identity);
    await write(
      "functions.yaml",
      functionsYaml.replace("Development", "Docker"),
    );
    const runtime = "render.crossplane.io/runtime";
    // Hide the server from `runWith`, which would add --target.
    const server = rig.server;
    const port = server?.port ?? 0;
    const files = ["xr.yaml", "composition.yaml", "functions.yaml"].map(
      (name) => join(rig.dir, name),
    );
    rig.server = undefined;

    const separateFlags = await runWith(files, [
      "-a",
      `${runtime}=Development`,
      `--function-annotations=${runtime}-development-target=127.0.0.1:${port}`,
    ]);
    const commaSeparated = await runWith(files, [
      "-a",
      `${runtime}=Development,${runtime}-development-target=127.0.0.1:${port}`,
    ]);

    await server?.close();
    expect(separateFlags).toMatchObject({ code: 0, stderr: "" });
    expect(commaSeparated).toMatchObject({ code: 0, stderr: "" });
  });

  describe("results", () => {
    it("prints results as Crossplane's events with -r", async () => {
      await serve(() => ({
        results: [
          { severity: Severity.NORMAL, message: "fine" },
          { severity: Severity.WARNING, message: "careful", reason: "Own" },
          { severity: 9 as Severity, message: "odd" },
        ],
      }));

      const quiet = await run();
      const { documents } = await run("-r");

      expect(quiet.documents).toHaveLength(1);
      const result = {
        apiVersion: "render.crossplane.io/v1beta1",
        kind: "Result",
        reason: "ComposeResources",
      };
      expect(documents.slice(1)).toEqual([
        {
          ...result,
          severity: "Normal",
          message: 'Pipeline step "step-1": fine',
        },
        {
          ...result,
          severity: "Warning",
          reason: "Own",
          message: 'Pipeline step "step-1": careful',
        },
        {
          ...result,
          severity: "Warning",
          message:
            'Pipeline step "step-1" returned a result of unknown severity (assuming warning): odd',
        },
      ]);
    });

    it("stops at a fatal result and prints the earlier results", async () => {
      await write("composition.yaml", compositionYaml("", "", ""));
      const requests = await serve((_request, n) =>
        n === 1
          ? { results: [{ severity: Severity.NORMAL, message: "first" }] }
          : {
              results: [
                { severity: Severity.WARNING, message: "before" },
                {
                  severity: Severity.FATAL,
                  message: 'no "such" thing\n\u001b[2J',
                },
                { severity: Severity.NORMAL, message: "after" },
              ],
            },
      );

      const { code, documents, stderr } = await run("-r");

      expect(requests).toHaveLength(2);
      expect(code).toBe(1);
      expect(stderr).toBe(
        'render: pipeline step "step-2" returned a fatal result: no "such" thing\\u000a\\u001b[2J\n',
      );
      expect(documents).toMatchObject([
        { kind: "Result", message: 'Pipeline step "step-1": first' },
        { kind: "Result", message: 'Pipeline step "step-2": before' },
      ]);
    });
  });

  it("prints strings that YAML 1.1 and 1.2 parsers read back unchanged", async () => {
    const data = Object.fromEntries(
      [
        "yes y NO off 1e3 0o17 017 1_000 0x1F 12:30 2024-01-01 << = ~ null .5",
        "",
        " a",
        "a: b",
        "- x",
        "#x",
        "a\nb",
        "a\tb\n",
        "\u2028",
        "ünï",
        "\u001b[2J",
        "\u009b2J\nx",
        "\u202egnp.exe",
        "👩\u200d🚀",
        "\u{e0041}x",
      ]
        .flatMap((text, i) => (i === 0 ? text.split(" ") : [text]))
        .flatMap((text, i) => [
          [`k${i}`, text],
          [text, `v${i}`],
        ]),
    );
    await serve(() => ({
      desired: { resources: { a: { resource: { ...configMap, data } } } },
    }));

    const { stdout } = await run();

    for (const version of ["1.1", "1.2"] as const) {
      const [, document] = parseAllDocuments(stdout, { version }) as Document[];
      expect(document?.toJS()).toMatchObject({ data });
    }
    expect(stdout).toContain('"<<": v');
    expect(stdout).toMatch(/: "0o17"\n/);
    expect(stdout).not.toMatch(/(?!\n)[\p{Cc}\p{Cf}\p{Zl}\p{Zp}]/u);
  });

  it("prints the whole XR with its new status with --include-full-xr", async () => {
    await serve(() => ({
      desired: { composite: { resource: { status: { new: 1 } } } },
    }));

    const { documents } = await run("--include-full-xr");

    expect(documents).toMatchObject([
      { spec: { size: 3 }, status: { new: 1 }, metadata: { name: "thing" } },
    ]);
    expect(documents[0]).not.toHaveProperty("status.old");
  });

  it("labels the resources of a nested XR with its root XR and claim", async () => {
    await write(
      "xr.yaml",
      `
apiVersion: example.org/v1
kind: XThing
metadata:
  name: child
  uid: u-1
  labels:
    crossplane.io/composite: root
    crossplane.io/claim-name: c
    crossplane.io/claim-namespace: ns
`,
    );
    await serve(() => ({
      desired: { resources: { a: { resource: configMap } } },
    }));

    const { documents } = await run();

    expect(documents[1]).toMatchObject({
      metadata: {
        generateName: "root-",
        labels: {
          "crossplane.io/composite": "root",
          "crossplane.io/claim-name": "c",
          "crossplane.io/claim-namespace": "ns",
        },
        ownerReferences: [{ name: "child", uid: "u-1" }],
      },
    });
    expect(documents[1]).not.toHaveProperty("metadata.namespace");
  });

  it.each([
    {
      name: "a resource without a kind",
      resource: { apiVersion: "v1" },
      want: 'the pipeline desires a composed resource "a" without kind',
    },
    {
      name: "a resource that contains NaN",
      resource: { ...configMap, n: NaN },
      want: "the pipeline returned the number NaN, which JSON cannot hold",
    },
    {
      name: "a resource with another controller",
      resource: {
        ...configMap,
        metadata: { ownerReferences: [{ uid: "u-2", controller: true }] },
      },
      want: 'the composed resource "a" has a controller other than the composite resource',
    },
  ])("refuses $name", async ({ resource, want }) => {
    await serve(() => ({ desired: { resources: { a: { resource } } } }));

    expect(await run()).toMatchObject({
      code: 1,
      stdout: "",
      stderr: `render: ${want}\n`,
    });
  });

  describe("invalid input files", () => {
    it.each([
      {
        name: "a duplicate key",
        file: "xr.yaml",
        content: "apiVersion: example.org/v1\nkind: XThing\nkind: Other\n",
        want: 'xr.yaml, line 3: duplicate key "kind"',
      },
      {
        name: "broken YAML",
        file: "xr.yaml",
        content: "a: [1\nb: 2\n",
        want: "xr.yaml, line 1: Flow sequence",
      },
      {
        name: "an unknown tag",
        file: "xr.yaml",
        content: "a: !mine 1\n",
        want: "xr.yaml, line 1: an unsupported tag",
      },
      {
        name: "an infinite number",
        file: "xr.yaml",
        content: `${xrYaml}  ratio: .inf\n`,
        want: /xr\.yaml, line 11: "\.inf" .* JSON number/,
      },
      {
        name: "an alias bomb (billion laughs)",
        file: "xr.yaml",
        content: `a: &a [x,x,x,x,x,x,x,x,x,x]\n${"bcdefgh"
          .split("")
          .map(
            (name, i) =>
              `${name}: &${name} [${Array(10)
                .fill(`*${"abcdefg".charAt(i)}`)
                .join(",")}]\n`,
          )
          .join("")}`,
        want: "xr.yaml, line 6: the aliases repeat more than 1000000 values",
      },
      {
        name: "two XRs in one file",
        file: "xr.yaml",
        content: `${xrYaml}---${xrYaml}`,
        want: "xr.yaml: expected one composite resource, got 2",
      },
      {
        name: "an empty file",
        file: "xr.yaml",
        content: "",
        want: "xr.yaml: expected one YAML document, got 0",
      },
      {
        name: "a composite resource without a name",
        file: "xr.yaml",
        content: "apiVersion: example.org/v1\nkind: XThing\n",
        want: "xr.yaml, line 1: metadata.name: expected text, got nothing",
      },
      {
        name: "an unquoted string that YAML parses as a boolean",
        file: "xr.yaml",
        content: xrYaml.replace("team-a", "no"),
        want: "xr.yaml, line 2: metadata.namespace: expected text, got a boolean: put it in quotes",
      },
      {
        name: "a document that is a list",
        file: "xr.yaml",
        content: "- 1\n",
        want: "xr.yaml, line 1: expected an object, got a list",
      },
      {
        name: "invalid UTF-8",
        file: "xr.yaml",
        content: Buffer.from([0xff, 0xfe, 0x00]),
        want: "xr.yaml: expected UTF-8 text",
      },
      {
        name: "a Composition file that contains another kind of object",
        file: "composition.yaml",
        content: functionsYaml,
        want: "composition.yaml, line 2: expected an apiextensions.crossplane.io/v1 Composition, got pkg.crossplane.io/v1 Function",
      },
      {
        name: "a Composition for another XR kind",
        file: "composition.yaml",
        content: compositionYaml("").replace("kind: XThing", "kind: Other"),
        want: 'composition.yaml, line 2: spec.compositeTypeRef.kind: the Composition is for "Other", but the composite resource is "XThing"',
      },
      {
        name: "a Composition for another XR version",
        file: "composition.yaml",
        content: compositionYaml("").replace(
          "example.org/v1",
          "example.org/v2",
        ),
        want: 'composition.yaml, line 2: spec.compositeTypeRef.apiVersion: the Composition is for "example.org/v2", but the composite resource is "example.org/v1"',
      },
      {
        name: "a Composition that the composite resource does not select",
        file: "xr.yaml",
        content: xrYaml.replace(
          "  size: 3",
          "  crossplane: {compositionSelector: {matchLabels: {channel: beta}}}",
        ),
        want: 'xr.yaml, line 2: spec.crossplane.compositionSelector.matchLabels: the Composition has no label "channel" with the value "beta"',
      },
      {
        name: "a Composition in Resources mode",
        file: "composition.yaml",
        content: compositionYaml("").replace("Pipeline", "Resources"),
        want: "composition.yaml, line 2: spec.mode: Crossplane 2 has no mode Resources",
      },
      {
        name: "an empty pipeline",
        file: "composition.yaml",
        content: compositionYaml(),
        want: "composition.yaml, line 2: spec.pipeline: expected at least one step",
      },
      {
        name: "two steps with the same name",
        file: "composition.yaml",
        content: compositionYaml("", "").replace("step-2", "step-1"),
        want: 'composition.yaml, line 2: spec.pipeline: two steps are named "step-1"',
      },
      {
        name: "an input that is not an object",
        file: "composition.yaml",
        content: compositionYaml("input: text"),
        want: "composition.yaml, line 2: spec.pipeline[0].input: expected an object, got text",
      },
      {
        name: "a step without a function",
        file: "composition.yaml",
        content: compositionYaml("").replace("{name: fn}", "{}"),
        want: "composition.yaml, line 2: spec.pipeline[0].functionRef.name: expected text, got nothing",
      },
      {
        name: "a step with a function and a package",
        file: "composition.yaml",
        content: compositionYaml("function: example.org/fn@sha256:0"),
        want: "composition.yaml, line 2: spec.pipeline[0]: functionRef and function are both set, expected one of them",
      },
      {
        name: "a Function name in the package field",
        file: "composition.yaml",
        content: compositionYaml("").replace(
          "functionRef: {name: fn}",
          "function: fn",
        ),
        want: 'composition.yaml, line 2: spec.pipeline[0].function: expected a package with its digest, as registry.example.org/function@sha256:…, got "fn": write the name of a Function as functionRef.name',
      },
      {
        name: "a package without its digest",
        file: "composition.yaml",
        content: compositionYaml("").replace(
          "functionRef: {name: fn}",
          "function: example.org/fn:v1",
        ),
        want: /function: .* with its digest, .* got "example\.org\/fn:v1"/,
      },
      {
        name: "an unknown credential source",
        file: "composition.yaml",
        content: compositionYaml("credentials: [{name: c, source: Vault}]"),
        want: "composition.yaml, line 2: spec.pipeline[0].credentials[0].source: expected Secret or None",
      },
      {
        name: "a credential without its Secret",
        file: "composition.yaml",
        content: compositionYaml(
          "credentials: [{name: c, source: Secret, secretRef: {namespace: a, name: b}}]",
        ),
        want: 'the step "step-1" needs the Secret "a/b", which is not in the files of --function-credentials',
      },
      {
        name: "a Functions file that contains another kind of object",
        file: "functions.yaml",
        content: xrYaml,
        want: "functions.yaml, line 2: expected a pkg.crossplane.io/v1 Function, got example.org/v1 XThing",
      },
      {
        name: "a function that is missing from the Functions file",
        file: "functions.yaml",
        content: functionsYaml.replace("name: fn", "name: other"),
        want: 'functions.yaml" holds none of that name, but Function other',
      },
      {
        name: "a duplicate Function",
        file: "functions.yaml",
        content: `${functionsYaml}---${functionsYaml}`,
        want: 'functions.yaml" holds more than one of that name',
      },
      {
        name: "a function with the Docker runtime",
        file: "functions.yaml",
        content: functionsYaml.replace("Development", "Docker"),
        want: 'functions.yaml, line 2: the function "fn" has the render runtime "Docker", but render starts no containers: start the function and set the annotation render.crossplane.io/runtime to Development, or use --target; or skip it with --skip-function "fn", or run its converted module with --function-module "fn=<file or OCI reference>"',
      },
      {
        name: "an invalid development target",
        file: "functions.yaml",
        content: `${functionsYaml}    render.crossplane.io/runtime-development-target: unix:/x\n`,
        want: 'functions.yaml, line 2: the annotation render.crossplane.io/runtime-development-target of the function "fn" is "unix:/x", expected host:port or dns:///host:port',
      },
    ])("refuses $name", async ({ file, content, want }) => {
      await writeFile(join(rig.dir, file), content);

      const { code, stdout, stderr } = await run();

      expect({ code, stdout }).toEqual({ code: 2, stdout: "" });
      expect(stderr).toMatch(want);
      expect(stderr.trimEnd()).not.toContain("\n");
    });

    it.each([
      {
        name: "an observed resource without the resource name annotation",
        flag: "--observed-resources",
        content: "apiVersion: v1\nkind: X\nmetadata: {name: a}\n",
        want: "metadata.annotations.crossplane.io/composition-resource-name: expected text, got nothing",
      },
      {
        name: "two observed resources with the same resource name",
        flag: "--observed-resources",
        content: [1, 2]
          .map(
            (i) =>
              `apiVersion: v1\nkind: X\nmetadata: {name: a${i}, annotations: {crossplane.io/composition-resource-name: one}}\n`,
          )
          .join("---\n"),
        want: 'two observed resources are named "one"',
      },
      {
        name: "credentials that are not Secrets",
        flag: "--function-credentials",
        content: "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: a}\n",
        want: "expected a v1 Secret, got v1 ConfigMap",
      },
      {
        name: "a context value that is not valid YAML",
        flag: "--context-values",
        content: "k={",
        want: "--context-values k, line 1: Flow map",
      },
    ])("refuses $name", async ({ flag, content, want }) => {
      const isFile = flag !== "--context-values";
      const value = isFile ? await write("extra.yaml", content) : content;

      const { code, stderr } = await run(flag, value);

      expect(code).toBe(2);
      expect(stderr).toContain(want);
    });

    it("does not print a Secret's value in an error", async () => {
      await write(
        "composition.yaml",
        compositionYaml(
          "credentials: [{name: c, source: Secret, secretRef: {namespace: a, name: b}}]",
        ),
      );
      const secrets = await write(
        "secrets.yaml",
        "apiVersion: v1\nkind: Secret\nmetadata: {namespace: a, name: b}\ndata: {key: hunter2!}\n",
      );

      const { code, stderr } = await run("--function-credentials", secrets);

      expect(code).toBe(2);
      expect(stderr).toBe(
        `render: ${secrets}, line 1: data.key: expected base64\n`,
      );
    });

    it("reports a missing file with its flag", async () => {
      const { code, stderr } = await run("-e", join(rig.dir, "missing.yaml"));

      expect(code).toBe(2);
      expect(stderr).toMatch(
        /^render: --required-resources: cannot read ".*missing\.yaml": ENOENT/,
      );
    });

    it("reports files by the paths given on the command line", async () => {
      await mkdir(join(rig.dir, "a: b"));
      const broken = await write("a: b/brk.yaml", "a:\n  [");
      const typed = await write("a: b/xr.yaml", "kind: 1");
      const others = await write("a: b/fn.yaml", "kind: {}");
      const given = (name: string) => join(rig.dir, name);
      const renderFiles = async (...files: string[]) =>
        (await runWith(files)).stderr;

      const composition = given("composition.yaml");
      const xr = given("xr.yaml");
      const functions = await write(
        "a: b/functions.yaml",
        functionsYaml.replace("name: fn", "name: other"),
      );

      expect([
        await renderFiles(broken, composition, functions),
        await renderFiles(typed, composition, functions),
        await renderFiles("/dev/null", composition, functions),
        await renderFiles(xr, composition, given("a: b")),
        await renderFiles(xr, composition, others),
        await renderFiles(xr, composition, functions),
      ]).toEqual([
        expect.stringContaining(`render: ${broken}, line 2: `),
        `render: ${typed}, line 1: apiVersion: expected text, got nothing\n`,
        "render: /dev/null: expected one YAML document, got 0\n",
        expect.stringContaining(`cannot hold a Function: 3 (${broken}, `),
        `render: ${others}, line 1: apiVersion: expected text, got nothing\n`,
        expect.stringContaining(
          `"fn", and "${functions}" holds none of that name, but Function other: add it; or skip it with --skip-function`,
        ),
      ]);
    });

    it("refuses a directory without YAML files", async () => {
      await mkdir(join(rig.dir, "empty"));

      const { code, stderr } = await run("-o", join(rig.dir, "empty"));

      expect(code).toBe(2);
      expect(stderr).toMatch(
        /empty: expected \.yaml or \.yml files in this directory, got none\n$/,
      );
    });
  });

  it("lists its exit codes in the help", () => {
    const program = new Command();
    addRenderCommand(program, {
      clock,
      env: {},
      openLocalHost: () => Promise.reject(new Error("nothing runs here")),
    });
    const { written, restore } = captureWrites();

    program.commands[0]?.outputHelp();

    restore();
    expect(written.stdout).toMatch(
      /\nExit codes:\n {2}0 {2}success\n {2}1 {2}the pipeline failed.*\n.*\n {2}2 {2}invalid file or flag/u,
    );
  });

  it.each([
    { name: "a timeout without a unit", flag: "--timeout=5" },
    { name: "a zero timeout", flag: "--timeout=0s" },
    { name: "a target without a port", flag: "--target=localhost" },
    { name: "a target with port 0", flag: "--target=localhost:0" },
    { name: "a context value without a key", flag: "--context-values==1" },
    { name: "an unknown flag", flag: "--nope" },
  ])("refuses $name", async ({ flag }) => {
    const { code, stdout, stderr } = await run(flag);

    expect(code).toBe(2);
    expect(stdout).toBe("");
    expect(stderr).toContain(flag.replace(/=.*/, ""));
  });
});
