import { execFileSync } from "node:child_process";
import { mkdir, truncate, writeFile } from "node:fs/promises";
import { join } from "node:path";

import { describe, expect, it } from "vitest";
import { stringify } from "yaml";

import { readObjects } from "../../../../src/cli/files/objects/kubernetes-object.js";
import { readCrds } from "../../../../src/cli/pipeline/crds.js";
import { rig, useRig, write } from "../../render/fixtures.js";

const MIB = 1024 * 1024;
const listOf = (items: object[]) => ({ apiVersion: "v1", items, kind: "List" });
const FORMATS = Object.entries({
  "a YAML List": (items: object[]) =>
    stringify(listOf(items), { indentSeq: false, lineWidth: 0 }),
  "a YAML stream": (items: object[]) =>
    items.map((item) => stringify(item, { lineWidth: 0 })).join("---\n"),
  "a JSON List": (items: object[]) => JSON.stringify(listOf(items), null, 4),
  "a JSON stream": (items: object[]) =>
    items.map((item) => JSON.stringify(item)).join("\n"),
});

const configMap = (name: string, fields = {}) => ({
  apiVersion: "v1",
  kind: "ConfigMap",
  metadata: { name },
  ...fields,
});

const crd = (group: string, kind: string, description = "") => ({
  apiVersion: "apiextensions.k8s.io/v1",
  kind: "CustomResourceDefinition",
  spec: {
    group,
    names: { kind },
    versions: [{ name: "v1", schema: { openAPIV3Schema: { description } } }],
  },
});
const ROLE = { apiVersion: "iam.example.org/v1", kind: "Role" };

/** Creates a named pipe that delivers the content once. */
function pipeOf(content: string | Buffer) {
  const path = join(rig.dir, "pipe");
  execFileSync("mkfifo", [path]);
  return { path, written: writeFile(path, content) };
}

describe("cli/files/kubernetes-object with an export", () => {
  useRig();

  it.each(FORMATS)("reads %s of more than 16 MiB", async (_, format) => {
    const items = Array.from({ length: 17 }, (_, i) =>
      configMap(`a${i}`, { data: { a: "a".repeat(MIB) } }),
    );

    const objects = await readObjects(await write("all.yaml", format(items)));

    expect(objects.map(({ object }) => object)).toEqual(items);
  });

  it("applies the token limit to each item of a List", async () => {
    // Each line break is a token.
    const item = `- ${JSON.stringify(configMap("a"))}${"\n".repeat(700_000)}`;
    const file = await write(
      "all.yaml",
      `kind: List\nitems:\n${item.repeat(3)}`,
    );

    expect(await readObjects(file)).toHaveLength(3);
  });

  it("reads a UTF-16 List with CRLF from a pipe", async () => {
    const items = [configMap("é"), configMap("b")];
    const text = `\uFEFF${stringify(listOf(items))}`.replaceAll("\n", "\r\n");
    const { path, written } = pipeOf(Buffer.from(text, "utf16le"));

    const [objects] = await Promise.all([readObjects(path), written]);

    expect(objects.map(({ object }) => object)).toEqual(items);
  });

  it("says how to pass an export of more than 500 MiB", async () => {
    const file = await write("all.yaml", "");
    await truncate(file, 500 * MIB + 1);

    await expect(readObjects(file)).rejects.toThrow(
      "(500 MiB), got more: export each kind or namespace to its own file",
    );
  });
});

describe("cli/pipeline/crds", () => {
  useRig();

  const role = crd("iam.example.org", "Role", "found");
  const MENTIONS = "The v1 Namespace, apps Deployment or iam.example.org Role";
  const others = [
    crd("iam.example.org", "RolePolicy", MENTIONS),
    crd("sql.example.org", "Role", MENTIONS),
  ];
  /** Gives the other CRDs a duplicate key, so that parsing one fails. */
  const breakOthers = (text: string) =>
    text
      .replaceAll(/^( *)description: The/gmu, "$1description: a\n$&")
      .replaceAll(/"description": ?"The/gu, '"description": 1, $&');

  async function expectOnlyRoleParsed(location: string) {
    const find = await readCrds([location]);

    expect(find(ROLE)?.schema).toEqual({ description: "found" });
    expect(find({ apiVersion: "v1", kind: "Namespace" })).toBeNull();
    expect(find({ apiVersion: "apps/v1", kind: "Deployment" })).toBeNull();
    expect(() => find({ ...ROLE, kind: "RolePolicy" })).toThrow(
      /line \d+: duplicate key/u,
    );
  }

  it.each(FORMATS)("parses only a kind's CRD in %s", async (_, format) => {
    const text = breakOthers(format([...others, role]));

    await expectOnlyRoleParsed(await write("crds.yaml", text));
  });

  it("parses only a kind's CRD in a directory", async () => {
    await mkdir(join(rig.dir, "crds"));
    for (const [i, one] of [...others, role].entries())
      await write(`crds/${i}.yaml`, breakOthers(stringify(one)));

    await expectOnlyRoleParsed(join(rig.dir, "crds"));
  });

  it("reads a CRD from a pipe", async () => {
    const { path, written } = pipeOf(stringify(role));

    const [find] = await Promise.all([readCrds([path]), written]);

    expect(find(ROLE)).not.toBeNull();
  });

  it.each([
    "names: {'kind': 'Role'}",
    "names:\n      kind:\n        Role",
    "names:\n      kind: # singular\n        Role",
    "names:\n      kind: >-\n        Role",
    "names: {kind: !!str Role}",
    "names: {kind: *kind}",
    "names: *names",
    "<<: [*spec]",
  ])("finds a CRD with %j", async (names) => {
    const text = `kind: List
items:
- kind: ConfigMap
  data: &spec {names: &names {kind: &kind Role}}
- apiVersion: apiextensions.k8s.io/v1
  kind: CustomResourceDefinition
  spec:
    group: iam.example.org
    versions: [{name: v1}]
    ${names}
`;

    const find = await readCrds([await write("crds.yaml", text)]);

    expect(find(ROLE)).not.toBeNull();
  });
});
