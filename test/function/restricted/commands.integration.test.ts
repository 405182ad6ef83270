import { beforeAll, describe, expect, it } from "vitest";

import { codeBlock } from "../../support/code-blocks.js";
import { textOf } from "../../support/committed-files.js";
import { cannedModule } from "../../support/canned-module.js";
import { linkInstalled } from "../../support/typescript-example.js";
import { useInProcessWorkspace } from "../../support/harness/in-process.js";
import { composition, withBuckets, xr } from "../../support/buckets.js";
import { RECIPE } from "./hook.js";

const FLAG = "--module-from-profile restricted";
const POLICY = `permit (principal, action == Action::"composeResource", resource == Kind::"core/ConfigMap")
when { context.change == "add" && context.apiVersion == "v1" };`;
/** A `module.from` step without the restricted profile, as in an old CompositionRevision. */
const HOOK = {
  module: { type: "Path", from: "spec.hook" },
  compositionPolicy: POLICY,
};
const resource = { apiVersion: "v1", kind: "ConfigMap" };

const { at, record, run, sh, write } = withBuckets(useInProcessWorkspace());
beforeAll(async () => {
  const adding = (name: string) => ({
    desired: { resources: { [name]: { resource } } },
  });
  write("good.wasm", await cannedModule(adding("hook-settings")));
  write("squat.wasm", await cannedModule(adding("access")));
  write(
    "condition.wasm",
    await cannedModule({ conditions: [{ type: "HookReady" }] }),
  );
  write(
    "conditions.cedar",
    'permit (principal, action == Action::"setCondition", resource);\n',
  );
  write("xr.yaml", xr("team-a/logs", { hook: "squat.wasm" }));
  write("old.yaml", composition({ hook: HOOK }));
  write("new.yaml", composition({ hook: { ...HOOK, profile: "restricted" } }));
  const observed = { db: { resource: { apiVersion: "v1", kind: "Secret" } } };
  for (const name of ["good", "squat"])
    record(`${name}.jsonl`, {
      module: `${name}.wasm`,
      spec: { hook: `${name}.wasm` },
      input: HOOK,
      observed,
    });
});

describe("function/restricted/commands", () => {
  it.each([
    {
      name: "accepts a module that only adds a resource",
      args: "good.wasm",
      code: 0,
      want: "permits only adding resources",
    },
    {
      name: "refuses a resource name that lacks the required prefix",
      args: "squat.wasm --xr xr.yaml",
      code: 1,
      want: "(name-prefix)",
    },
    {
      name: "accepts a resource name that matches --name-prefix",
      args: "squat.wasm --name-prefix acc",
      code: 0,
      want: "",
    },
    {
      name: "refuses a module that sets a condition",
      args: "condition.wasm",
      code: 1,
      want: "(setCondition)",
    },
    {
      name: "accepts a condition that --composition-policy permits",
      args: "condition.wasm --composition-policy conditions.cedar",
      code: 0,
      want: "",
    },
    {
      name: "exits with 2 when the --composition-policy file is missing",
      args: "good.wasm --composition-policy missing.cedar",
      code: 2,
      want: "--composition-policy: ",
    },
  ])("module run --profile restricted $name", async ({ args, code, want }) => {
    expect(await run(`module run --profile restricted ${args}`)).toMatchObject({
      code,
      stderr: expect.stringContaining(want),
    });
  });

  it("render applies the profile when the Input or the flag selects it", async () => {
    const render = (args: string) =>
      run(`render xr.yaml --module-dir . ${args}`);
    const refused = {
      code: 1,
      stderr: expect.stringContaining("(name-prefix)"),
    };

    expect(await render("old.yaml")).toMatchObject({ code: 0 });
    expect(await render("new.yaml")).toMatchObject(refused);
    expect(await render(`old.yaml ${FLAG}`)).toMatchObject(refused);
  });

  it("validate warns about a module.from step without the profile, and checks recorded responses", async () => {
    const validate = async (args: string) => {
      const { stdout } = await run(
        `validate --module-dir . --output json ${args}`,
      );
      const { code, limits, profile, warnings } = JSON.parse(stdout);
      return {
        code,
        profile,
        timeoutMs: limits.timeoutMs,
        warnings: warnings.map((one) => one.code),
      };
    };
    const restricted = {
      code: null,
      profile: "restricted",
      timeoutMs: 5_000,
      warnings: ["path-source"],
    };

    expect(await validate("old.yaml")).toMatchObject({
      profile: null,
      warnings: expect.arrayContaining(["no-profile"]),
    });
    expect(await validate("new.yaml")).toEqual(restricted);
    expect(await validate(`old.yaml ${FLAG}`)).toEqual(restricted);
    expect(await validate("new.yaml --requests squat.jsonl")).toMatchObject({
      code: "profile-refused",
    });
    expect(await validate("new.yaml --requests good.jsonl")).toMatchObject({
      code: null,
    });
  });

  it("module compare applies the profile flag to the module versions that replace module.from", async () => {
    const compare = (args: string) =>
      run(`module compare good.wasm squat.wasm ${args}`);

    const without = await compare("--requests good.jsonl");
    const recorded = await compare(`--requests good.jsonl ${FLAG}`);
    const live = await compare(
      `--xrs xr.yaml --composition old.yaml --module squat.wasm ${FLAG}`,
    );

    expect(without.stdout).not.toContain("(name-prefix)");
    for (const outcome of [recorded, live])
      expect(outcome).toMatchObject({
        code: 1,
        stdout: expect.stringContaining("(name-prefix)"),
      });
  });

  it("module explain shows the profile and the data that it hid from the module", async () => {
    const { stdout } = await run(
      `module explain squat.jsonl --module-dir . ${FLAG}`,
    );

    expect(stdout).toMatch(
      /^profile +restricted\n +hidden .* observed\.resources\.db$/mu,
    );
    expect(stdout).toContain("refused [profile-refused]");
  });

  it("refuses an unknown profile", async () => {
    expect(
      await run("validate old.yaml --module-from-profile baseline"),
    ).toMatchObject({
      code: 2,
      stderr: expect.stringMatching(
        /--module-from-profile.*expected restricted/u,
      ),
    });
  });
});

describe("the examples of the manual", () => {
  it("the command of docs/restricted-profile.md accepts the cookbook's hook, but not with a label of Argo CD", async () => {
    const source = textOf("examples/cookbook/tenant-hook/src/function.ts");
    // A native run applies the same profile, and saves the module's build and compile.
    const command = codeBlock(
      "docs/restricted-profile.md",
      "sh",
      "--profile",
    ).replace("out/hook.wasm", "--native 'npm start --silent --'");
    const runHook = (code: string) => {
      write("hook/src/function.ts", code);
      return sh(`cd hook && ${command}`);
    };
    expect(
      await sh("function-wasm module init hook --lang typescript --minimal"),
    ).toMatchObject({ code: 0 });
    await linkInstalled(at("hook"));
    write("hook/policy.cedar", RECIPE.compositionPolicy);

    expect(await runHook(source)).toMatchObject({
      code: 0,
      stdout: expect.stringContaining(
        "composition-resource-name: hook-settings",
      ),
    });
    const labels = 'labels: { "app.kubernetes.io/instance": "billing" }';
    expect(
      await runHook(source.replace("namespace:", `${labels}, namespace:`)),
    ).toMatchObject({
      code: 1,
      stderr: expect.stringContaining(
        'its labelKeys are "app.kubernetes.io/instance"; the restricted profile denies by default',
      ),
    });
  }, 300_000);

  it("the Composition of docs/tenants.md admits only a team's own hook", async () => {
    write("tenants.yaml", textOf("examples/tenants/composition.yaml"));
    const validateHookOf = (team: string) => {
      write(
        "app.yaml",
        JSON.stringify({
          apiVersion: "example.crossplane.io/v1",
          kind: "App",
          metadata: { name: "shop", namespace: "team-a" },
          spec: {
            hook: { ref: `ghcr.io/acme/${team}/hook@sha256:${"0".repeat(64)}` },
          },
        }),
      );
      return run("validate tenants.yaml --xr app.yaml");
    };

    expect(await validateHookOf("team-b")).toMatchObject({
      code: 1,
      stdout: expect.stringContaining("refused [pull-refused]"),
    });
    expect(await validateHookOf("team-a")).toMatchObject({ code: 0 });
  });
});
