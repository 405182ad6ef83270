import { beforeAll, describe, expect, it } from "vitest";
import { stringify } from "yaml";

import { textOf } from "../../../support/committed-files.js";
import { cannedModule } from "../../../support/canned-module.js";
import { guest } from "../../../support/guests.js";

import { useInProcessWorkspace } from "../../../support/harness/in-process.js";
import {
  NOT_FOR_C,
  TMP_FOR_ALL,
  TMP_MANIFEST,
  composition,
  inputOf,
  withBuckets,
  xr,
} from "../../../support/buckets.js";

const WITH_TMP = {
  module: { type: "Path", path: "old.wasm", manifestPath: "tmp.yaml" },
};
const NO_BUCKETS_FOR_C = `permit (principal, action == Action::"composeResource", resource);
@id("no-buckets") forbid (principal, action == Action::"composeResource", resource == Kind::"s3.example.org/Bucket") when { principal.namespace == "team-c" };`;
const WITH_PULL_POLICY = {
  module: { type: "OCI", from: "spec.module" },
  compositionPolicy: `permit (principal, action == Action::"pullModule", resource in Repository::"registry.example.org/ours");`,
};
/** A reference that is never pulled: it is refused, or used with --no-resolve. */
const moduleOf = (team: string) => ({
  ref: `registry.example.org/${team}/buckets@sha256:${"a".repeat(64)}`,
});

const { record, run, write } = withBuckets(useInProcessWorkspace());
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

describe("cli/module/explain/decisions --requests", () => {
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

  it("reports the XRs that a new operator policy refuses", async () => {
    expect(
      await validate("--requests pods --sandbox-policy-file policy.cedar"),
    ).toMatchObject(onlyC("operator-refused"));
  });

  it.each([
    {
      name: "pullModule rule",
      file: composition({ a: WITH_PULL_POLICY }),
      args: "--no-resolve",
      want: "pull-refused",
    },
    {
      name: "compositionPolicy in a standalone Input",
      file: inputOf({ ...WITH_TMP, compositionPolicy: NOT_FOR_C }),
      args: "--sandbox-policy-file policy.cedar",
      want: "composition-refused",
    },
    {
      name: "config schema",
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
  ])(
    "reports the XRs that a new $name refuses",
    async ({ file, args, want }) => {
      write("changed.yaml", file);

      expect(
        await validate(`--requests pods changed.yaml ${args}`),
      ).toMatchObject(onlyC(want));
    },
  );

  it("runs the module when a policy rule applies to its response", async () => {
    const resource = { apiVersion: "s3.example.org/v1", kind: "Bucket" };
    const settings = {
      apiVersion: "v1",
      kind: "ConfigMap",
      match: { case: "matchName", value: "settings" },
    } as const;
    write(
      "buckets.wasm",
      await cannedModule(
        { desired: { resources: { bucket: { resource } } } },
        {
          when: "needs-settings",
          then: { requirements: { resources: { settings } } },
        },
      ),
    );
    const input = {
      module: { type: "Path", path: "buckets.wasm" },
      compositionPolicy: NO_BUCKETS_FOR_C,
    };
    write("changed.yaml", composition({ a: input }));
    record("one.json", { name: "team-c/invoices", input });
    record("waits.json", { spec: { does: "needs-settings" } });

    const ended = await validate(
      "changed.yaml --requests pods --requests waits.json",
    );
    const explained = await run("module explain one.json --module-dir .");

    expect(ended).toMatchObject(onlyC("compose-refused"));
    expect(ended.stdout).toContain('"code":"not-run"');
    expect(explained.stdout).toMatch(
      /composeResource kind=s3.example.org\/Bucket .*compositionPolicy: refused by rule no-buckets/u,
    );
  });

  it("exits with 2 when no request matches the steps, or a recording is truncated", async () => {
    write("changed.yaml", composition({ a: {} }));
    record("one.json", {
      spec: { crossplane: { compositionRef: { name: "else" } } },
    });
    write("cut.jsonl", '{"kind":');

    const other = await validate("changed.yaml --requests one.json");
    const cut = await validate("--requests one.json --requests cut.jsonl");

    expect([other.code, cut.code]).toEqual([2, 2]);
    expect(other.stdout).toContain('"code":"not-recorded"');
    expect(other.stderr).toContain("compositionRef of XBucket/team-a/logs");
    expect(cut.stderr).toContain(
      "--requests: cut.jsonl, line 1: expected JSON",
    );
  });

  it("notes that a refusal may be caused by a redacted value", async () => {
    record("one.json", {
      input: { limits: { memory: "(left out)" } },
      leftOut: ["input.limits.memory"],
    });

    expect((await validate("--requests one.json")).stdout).toContain(
      "checked without input.limits.memory",
    );
  });
});

describe("cli/module/explain/decisions explain", () => {
  const explain = (args: string) =>
    run(`module explain --module-dir . ${args}`);

  it("prints which policy granted or refused a request, with the rule IDs", async () => {
    const { code, stdout } = await explain(
      "pods --only XBucket/team-c/invoices --sandbox-policy-file policy.cedar",
    );

    expect(code).toBe(1);
    expect(stdout).toMatch(
      /a private \/tmp .*\n +compositionPolicy: granted by rule tmp-for-all\n +operator policy: refused by rule not-for-c\n/u,
    );
    expect(stdout).toContain("outcome   refused [operator-refused]: ");
  });

  it("prints the pullModule refusal for a hand-written request", async () => {
    write(
      "request.yaml",
      stringify({
        observed: {
          composite: { resource: xr("a/b", { module: moduleOf("theirs") }) },
        },
        input: inputOf(WITH_PULL_POLICY),
      }),
    );

    const { stdout } = await explain("request.yaml");

    expect(stdout).toContain(
      "named by spec.module of the composite resource\nfence     pullModule location=registry.example.org/theirs/buckets: compositionPolicy: refused, no rule matches\n",
    );
  });

  it("reports the cache tier in JSON, using only documented fields", async () => {
    // A custom section gives it a digest that no other test has put into the shared cache.
    const section = Buffer.from("\x00\x05\x04tier");
    write("uncached.wasm", Buffer.concat([await guest("v1/empty"), section]));
    record("one.json", {
      module: "uncached.wasm",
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
      expect(textOf("docs/troubleshooting.md")).toContain(`\`${field}\``);
  });

  it.each([
    [
      "pods",
      "got those of XBucket/team-a/logs, XBucket/team-c/invoices: choose one with --only",
      "has requests for several XRs",
    ],
    [
      "two.jsonl",
      "got those of old.wasm, other.wasm: choose one with --module",
      "has requests for several modules",
    ],
    [
      "tmp.yaml",
      "expected recorded requests or a RunFunctionRequest",
      "contains no request",
    ],
    ["nowhere", 'cannot read "nowhere"', "does not exist"],
  ])(
    "exits with 2 and an error message when the input $2",
    async (args, want) => {
      record("two.jsonl", {}, { module: "other.wasm" });

      const { code, stderr } = await explain(args);

      expect([code, stderr]).toEqual([2, expect.stringContaining(want)]);
    },
  );
});
