import { join } from "node:path";

import { describe, expect, it } from "vitest";
import { parseAllDocuments, stringify } from "yaml";

import {
  compositionYaml,
  identity,
  rig,
  run,
  serve,
  useRig,
  write,
  xrdJson,
  xrYaml,
} from "./fixtures.js";

const claimYaml = `
apiVersion: example.org/v1beta1
kind: Thing
metadata: {name: thing, namespace: team-a}
spec: {size: 3}
`;
const definitionYaml = `
apiVersion: apiextensions.crossplane.io/v1
kind: CompositeResourceDefinition
metadata: {name: xthings.example.org}
spec:
  group: example.org
  names: {kind: XThing}
  claimNames: {kind: Widget}
  versions: [{name: v1}, {name: v1beta1}]
`;

describe("cli/render files", () => {
  useRig();

  describe("with several objects", () => {
    const other = xrYaml.replace("name: thing", "name: other");
    const elsewhere = xrYaml.replace("team-a", "team-b");
    const namespace = "apiVersion: v1\nkind: Namespace\nmetadata: {name: x}\n";

    it.each([
      {
        name: "the only object of the Composition's type",
        objects: [namespace, claimYaml, elsewhere],
        flags: [],
        want: { name: "thing", namespace: "team-b" },
      },
      {
        name: "the XR that --xr-name selects by name",
        objects: [xrYaml, other],
        flags: ["--xr-name", "other"],
        want: { name: "other", namespace: "team-a" },
      },
      {
        name: "the XR that --xr-name selects by namespace and name",
        objects: [xrYaml, other, elsewhere],
        flags: ["--xr-name", "team-b/thing"],
        want: { name: "thing", namespace: "team-b" },
      },
    ])("renders $name", async ({ objects, flags, want }) => {
      await write("xr.yaml", objects.join("---\n"));
      await serve(identity);

      const { code, documents, stderr } = await run(...flags);

      expect({ code, stderr }).toEqual({ code: 0, stderr: "" });
      expect(documents[0]).toMatchObject({ metadata: want });
    });

    it("selects an XR from a kubectl List", async () => {
      const items = parseAllDocuments([xrYaml, other].join("---\n")).map(
        (document): unknown => document.toJS(),
      );
      const list = { apiVersion: "v1", kind: "List", items };
      await write("xr.yaml", stringify(list));
      await serve(identity);

      const { documents } = await run("--xr-name=other");

      expect(documents[0]).toMatchObject({ metadata: { name: "other" } });
    });

    it.each([
      {
        name: "there are several XRs and no --xr-name",
        flags: [],
        want: "expected one composite resource, got 3 (XThing team-a/thing, XThing team-a/other, XThing team-b/thing): choose one with --xr-name\n",
      },
      {
        name: "--xr-name matches two XRs",
        flags: ["--xr-name=thing"],
        want: "expected one composite resource, got 2 (XThing team-a/thing, XThing team-b/thing)",
      },
      {
        name: "--xr-name matches no XR",
        flags: ["--xr-name=none"],
        want: "is named none: it has XThing team-a/thing, XThing team-a/other, XThing team-b/thing\n",
      },
    ])("lists the candidates when $name", async ({ flags, want }) => {
      await write("xr.yaml", [xrYaml, other, elsewhere].join("---\n"));

      const { code, stderr } = await run(...flags);

      expect(code).toBe(2);
      expect(stderr).toContain(want);
    });
  });

  describe("with unexpected content", () => {
    it.each([
      {
        name: "a claim whose kind is the XR's kind without the X prefix",
        claim: claimYaml,
        flags: () => [],
        want: "of kind Thing: `crossplane xr generate` converts a claim to one",
      },
      {
        name: "a claim whose resourceRef names the XR",
        claim: claimYaml
          .replace("kind: Thing", "kind: Widget")
          .replace("size: 3", "resourceRef: {kind: XThing, name: thing-x7k2p}"),
        flags: () => [],
        want: "of kind Widget: give the XThing thing-x7k2p that its spec.resourceRef names",
      },
      {
        name: "a claim whose kind is in the XRD's claimNames",
        claim: claimYaml.replace("kind: Thing", "kind: Widget"),
        flags: async () => ["--xrd", await write("xrd.yaml", definitionYaml)],
        want: "of kind Widget: `crossplane xr generate`",
      },
    ])("refuses $name", async ({ claim, flags, want }) => {
      await write("xr.yaml", claim);

      const { code, stderr } = await run(...(await flags()));

      expect(code).toBe(2);
      expect(stderr).toContain(
        `render: ${join(rig.dir, "xr.yaml")}, line 2: expected the composite resource, of kind XThing, got its claim, ${want}`,
      );
    });

    it("refuses a Composition in Resources mode and suggests converting it", async () => {
      await write(
        "composition.yaml",
        compositionYaml("").replace(/ {2}mode: [^]*/, "  resources: []\n"),
      );

      const { code, stderr } = await run();

      expect(code).toBe(2);
      expect(stderr).toContain(
        "spec.mode: Crossplane 2 has no mode Resources, and only mode Pipeline can be rendered: convert the Composition with `crossplane beta convert pipeline-composition`",
      );
    });

    it.each([
      { name: "by name", match: { case: "matchName", value: "prod" } },
      {
        name: "by labels",
        match: { case: "matchLabels", value: { labels: { env: "prod" } } },
      },
    ] as const)(
      "warns when an EnvironmentConfig required $name has another apiVersion",
      async ({ match }) => {
        const group = "apiextensions.crossplane.io";
        const kind = "EnvironmentConfig";
        const file = await write(
          "environment.yaml",
          `apiVersion: ${group}/v1alpha1\nkind: ${kind}\nmetadata: {name: prod, labels: {env: prod}}\n`,
        );
        await serve(() => ({
          requirements: {
            resources: { e: { apiVersion: `${group}/v1beta1`, kind, match } },
          },
        }));

        expect(await run("-e", file)).toMatchObject({
          code: 0,
          stderr: `render: warning: ${file}, line 1: the pipeline requires this EnvironmentConfig in version ${group}/v1beta1, and the file has it in ${group}/v1alpha1: change its apiVersion [requirement-unmatched]\n`,
        });
      },
    );

    it.each([
      { name: "a value", text: "name: {{ .Release.Name }}", line: 5 },
      { name: "part of a value", text: "name: {{ .Values.a }}-b", line: 5 },
      { name: "a quoted value", text: 'name: "{{ .Values.a }}"', line: 2 },
      {
        name: "a whole line",
        text: 'name: a\n  {{- include "x" . }}',
        line: 6,
      },
    ])(
      "refuses an unrendered Helm template with {{ … }} as $name",
      async ({ text, line }) => {
        await write("xr.yaml", xrYaml.replace("name: thing", text));

        const { code, stderr } = await run();

        expect(code).toBe(2);
        expect(stderr).toContain(
          `xr.yaml, line ${line}: a template ({{ … }}), expected YAML: render it first\n`,
        );
      },
    );

    it("accepts template syntax in a function's input", async () => {
      await write(
        "composition.yaml",
        compositionYaml(
          "input: {apiVersion: a/v1, kind: In, a: '{{ .x }}'}",
          "input:\n  apiVersion: a/v1\n  kind: In\n  a: |\n    {{ b }}",
        ),
      );
      const requests = await serve(identity);

      expect(await run()).toMatchObject({ code: 0, stderr: "" });
      expect(requests.map(({ input }) => input)).toMatchObject([
        { a: "{{ .x }}" },
        { a: "{{ b }}\n" },
      ]);
    });
  });

  describe("with large numbers", () => {
    const numbers = `  large: 9007199254740993
  negative: -9223372036854775807
  unsigned: 18446744073709551615
  huge: 123456789012345678901234567890
  list: [{size: 9007199254740995}]
  one: 1.0
  thousand: 1e3
  octal: "0755"
  exact: 9007199254740992`;

    it("prints the exact integers and warns that functions see them rounded", async () => {
      await write("xr.yaml", xrYaml.replace("  size: 3", numbers));
      await serve(identity);

      const { stdout, stderr } = await run("-x");

      expect(stdout).toContain(`
spec:
  crossplane:
    resourceRefs: []
  exact: 9007199254740992
  huge: 123456789012345678901234567890
  large: 9007199254740993
  list:
    - size: 9007199254740995
  negative: -9223372036854775807
  octal: "0755"
  one: 1
  thousand: 1000
  unsigned: 18446744073709551615
`);
      expect(stderr).toBe(
        `render: warning: ${join(rig.dir, "xr.yaml")}, line 2: spec.large: functions see 9007199254740993 as 9007199254740992, and 4 more, in a cluster too: use a string to keep every digit [integer-rounded]\n`,
      );
    });

    it("warns once for each file with a rounded integer", async () => {
      await write(
        "composition.yaml",
        compositionYaml(
          "input: {apiVersion: a/v1, kind: In, size: 9007199254740993}",
        ),
      );
      const object = (name: string) =>
        `apiVersion: v1\nkind: ConfigMap\nmetadata: {name: ${name}, annotations: {crossplane.io/composition-resource-name: a}}\nsize: 9007199254740993\n`;
      const observed = await write("observed.yaml", object("a"));
      const required = await write(
        "required.yaml",
        `${object("b")}---\n${object("c")}`,
      );
      await serve(() => ({
        requirements: {
          resources: {
            r: {
              apiVersion: "v1",
              kind: "ConfigMap",
              match: { case: "matchName", value: "c" },
            },
          },
        },
      }));

      const { stderr } = await run("-o", observed, "-e", required);

      const locations = stderr
        .split("\n")
        .filter((line) => line.includes("functions see"))
        .map(
          (line) =>
            /^render: warning: \S*\/(.*): functions see/u.exec(line)?.[1],
        );
      expect(locations).toEqual([
        "composition.yaml, line 2: spec.pipeline[0].input.size",
        "observed.yaml, line 1: size",
        "required.yaml, line 6: size",
      ]);
    });

    it("keeps exact integers through aliases, merge keys and XRD defaults", async () => {
      await write(
        "xr.yaml",
        xrYaml.replace(
          "  size: 3",
          "  a: &a {size: &n 9007199254740993}\n  b: *n\n  c: *a\n  d: {<<: *a}",
        ),
      );
      const definition = await write("xrd.yaml", xrdJson());
      await serve(identity);

      const { stdout } = await run("-x", "--xrd", definition);

      expect(stdout.match(/9007199254740993/gu)).toHaveLength(4);
    });
  });
});
