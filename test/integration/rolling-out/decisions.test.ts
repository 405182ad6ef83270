import { beforeAll, describe, expect, it } from "vitest";
import { stringify } from "yaml";

import { textOf } from "../../repo/committed-files.js";
import { guest } from "../../support/guests.js";
import { missingTool } from "../../support/tools.js";
import {
  composition,
  inputOf,
  NOT_FOR_C,
  TMP_FOR_ALL,
  TMP_MANIFEST,
  useDesk,
  xr,
} from "./desk.js";

const WITH_TMP = {
  module: { type: "Path", path: "old.wasm", manifestPath: "tmp.yaml" },
};
const NO_BUCKETS_FOR_C = `permit (principal, action == Action::"composeResource", resource);
@id("no-buckets") forbid (principal, action == Action::"composeResource", resource == Kind::"s3.example.org/Bucket") when { principal.namespace == "team-c" };`;
const FENCED = {
  module: { type: "OCI", from: "spec.module" },
  compositionPolicy: `permit (principal, action == Action::"pullModule", resource in Repository::"registry.example.org/ours");`,
};
/** Refused, or not resolved: nobody asks for it. */
const moduleOf = (team: string) => ({
  ref: `registry.example.org/${team}/buckets@sha256:${"a".repeat(64)}`,
});

const { build, record, run, write } = useDesk();
beforeAll(async () => {
  write("old.wasm", await guest("v1/hello"));
  write("other.wasm", await guest("v1/empty"));
  write("tmp.yaml", TMP_MANIFEST);
  write("schema.yaml", { abi: 1, config: { schema: { required: ["size"] } } });
  write("policy.cedar", NOT_FOR_C);
  record(
    "pods/a.jsonl",
    {
      name: "team-a/logs",
      spec: { config: { size: 1 }, module: moduleOf("ours") },
      input: { ...WITH_TMP, configFrom: "spec.config", config: { size: 1 } },
    },
    {
      name: "team-c/invoices",
      spec: { config: {}, module: moduleOf("theirs") },
      input: { ...WITH_TMP, compositionPolicy: TMP_FOR_ALL },
    },
  );
});

describe("integration/validate --requests", () => {
  async function validate(args: string) {
    const ended = await run(`validate --module-dir . --output json ${args}`);
    const verdicts = ended.stdout
      .split("\n")
      .filter(Boolean)
      .map(
        (line) =>
          JSON.parse(line) as { resource?: string; code: string | null },
      );
    return {
      ...ended,
      verdicts: verdicts.map(({ resource, code }) => [resource, code]),
    };
  }
  const onlyC = (code: string) => ({
    code: 1,
    verdicts: [
      ["XBucket/team-a/logs", null],
      ["XBucket/team-c/invoices", code],
    ],
  });

  it("says whom a new operator policy refuses", async () => {
    expect(
      await validate("--requests pods --sandbox-policy-file policy.cedar"),
    ).toMatchObject(onlyC("operator-refused"));
  });

  it.each([
    {
      name: "fence",
      file: composition({ a: FENCED }),
      args: "--no-resolve",
      want: "pull-refused",
    },
    {
      name: "compositionPolicy, in an Input by itself",
      file: inputOf({ ...WITH_TMP, compositionPolicy: NOT_FOR_C }),
      args: "--sandbox-policy-file policy.cedar",
      want: "composition-refused",
    },
    {
      name: "module's schema",
      file: composition({
        a: {
          module: {
            type: "Path",
            path: "other.wasm",
            manifestPath: "schema.yaml",
          },
          configFrom: "spec.config",
        },
      }),
      args: "",
      want: "config-invalid",
    },
  ])("says whom a new $name refuses", async ({ file, args, want }) => {
    write("changed.yaml", file);

    expect(
      await validate(`--requests pods changed.yaml ${args}`),
    ).toMatchObject(onlyC(want));
  });

  it.skipIf(missingTool("go"))(
    "runs the module where a rule is about its answer",
    async () => {
      await build("buckets.wasm", 1);
      const input = {
        module: { type: "Path", path: "buckets.wasm" },
        compositionPolicy: NO_BUCKETS_FOR_C,
      };
      write("changed.yaml", composition({ a: input }));
      record("one.json", { name: "team-c/invoices", input });
      record("waits.json", { spec: { does: "require" } });

      const ended = await validate(
        "changed.yaml --requests pods --requests waits.json",
      );
      const explained = await run("module explain one.json --module-dir .");

      expect(ended).toMatchObject(onlyC("compose-refused"));
      expect(ended.stdout).toContain('"code":"not-run"');
      expect(explained.stdout).toMatch(
        /composeResource kind=s3.example.org\/Bucket .*compositionPolicy: refused by rule no-buckets/u,
      );
    },
  );

  it("does not pass when no request is for these steps, or one is cut off", async () => {
    write("changed.yaml", composition({ a: {} }));
    record("one.json", {
      spec: { crossplane: { compositionRef: { name: "else" } } },
    });
    write("cut.jsonl", '{"kind":');

    const other = await validate("changed.yaml --requests one.json");
    const cut = await validate("--requests one.json --requests cut.jsonl");

    expect([other.code, cut.code]).toEqual([2, 2]);
    expect(other.stdout).toContain('"code":"not-recorded"');
    expect(other.stderr).toContain(
      "no step in these files is for XBucket/team-a/logs",
    );
    expect(cut.stderr).toContain(
      "--requests: cut.jsonl, line 1: expected JSON",
    );
  });

  it("says when a refusal may be for what was left out", async () => {
    record("one.json", {
      input: { limits: { memory: "(left out)" } },
      leftOut: ["input.limits.memory"],
    });

    expect((await validate("--requests one.json")).stdout).toContain(
      "checked without input.limits.memory",
    );
  });
});

describe("integration/module explain", () => {
  const explain = (args: string) =>
    run(`module explain --module-dir . ${args}`);

  it("says which layer granted and which refused, by which rule", async () => {
    const { code, stdout } = await explain(
      "pods --only XBucket/team-c/invoices --sandbox-policy-file policy.cedar",
    );

    expect(code).toBe(1);
    expect(stdout).toMatch(
      /a private \/tmp .*\n +compositionPolicy: granted by rule tmp-for-all\n +operator policy: refused by rule not-for-c\n/u,
    );
    expect(stdout).toContain("outcome   refused [operator-refused]: ");
  });

  it("says what the fence refused, of a request that somebody wrote", async () => {
    write(
      "request.yaml",
      stringify({
        observed: {
          composite: { resource: xr("a/b", { module: moduleOf("theirs") }) },
        },
        input: inputOf(FENCED),
      }),
    );

    const { stdout } = await explain("request.yaml");

    expect(stdout).toContain(
      "named by spec.module of the composite resource\nfence     pullModule location=registry.example.org/theirs/buckets: compositionPolicy: refused, no rule matches\n",
    );
  });

  it("says where the code was, in the JSON that the page describes", async () => {
    record("one.json", {
      module: "other.wasm",
      input: { limits: { timeout: "2s" } },
    });
    const json = async (args = "") =>
      JSON.parse(
        (await explain(`one.json --output json ${args}`)).stdout,
      ) as object;

    const first = await json();

    expect(first).toMatchObject({
      outcome: "ok",
      cache: "compiled",
      limits: { timeoutMs: 2000 },
    });
    expect(await json()).toMatchObject({ cache: "disk" });
    expect(await json("--cache-dir elsewhere")).toMatchObject({
      cache: "compiled",
    });
    for (const field of Object.keys(first))
      expect(textOf("docs/rolling-out.md")).toContain(`\`${field}\``);
  });

  it.each([
    [
      "pods",
      "got those of XBucket/team-a/logs, XBucket/team-c/invoices: choose one with --only",
    ],
    [
      "two.jsonl",
      "got those of old.wasm, other.wasm: choose one with --module",
    ],
    ["tmp.yaml", "expected recorded requests or a RunFunctionRequest"],
    ["nowhere", 'cannot read "nowhere"'],
  ])("ends with 2 and a sentence for %s", async (args, want) => {
    record("two.jsonl", {}, { module: "other.wasm" });

    const { code, stderr } = await explain(args);

    expect([code, stderr]).toEqual([2, expect.stringContaining(want)]);
  });
});
