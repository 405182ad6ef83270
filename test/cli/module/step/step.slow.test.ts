import { join } from "node:path";

import { afterEach, beforeEach, describe, expect, it } from "vitest";
import { parse } from "yaml";

import {
  type ScriptedRegistry,
  startScriptedRegistry,
} from "../../../support/harness/registry/scripted-registry.js";
import { object } from "../../../function/response-policy/pipeline.js";
import { adding, RECIPE, useHook } from "../../../function/restricted/hook.js";
import { jsonLines, validate } from "../../validate/fixtures.js";
import { runModule } from "../run-module.js";
import { dirOf } from "../../../support/harness/workspace.js";

let registry: ScriptedRegistry;
beforeEach(async () => {
  registry = await startScriptedRegistry();
});
afterEach(() => registry.stop());

const callHook = useHook();
const WASM = Buffer.from("\0asm\x01\0\0\0 a module");

/** Publishes a module with this module manifest, and runs `module step` on it. */
async function step(manifest: object | null, ...flags: string[]) {
  const { manifestDigest } = registry.addModule("team/greeter", {
    wasm: WASM,
    tag: "v1",
    ...(manifest && { manifest: JSON.stringify({ abi: 1, ...manifest }) }),
  });
  const ref = `${registry.authority}/team/greeter:v1`;
  const outcome = await runModule(["step", ref, ...flags]);
  return { ...outcome, ref: `${ref}@${manifestDigest}` };
}

const schemaStep = async (schema: unknown, ...flags: string[]) =>
  await step({ config: { schema } }, ...flags);

/** Extracts the operator policy from the step's comments. */
function operatorPolicyIn(text: string): string {
  const [, rules = ""] = text.split("\n# The operator's policy ");
  return rules.split("\n").slice(2).join("\n").replace(/^# ?/gm, "");
}

/**
 * Runs `validate` on a printed step. By default, the operator policy is the one in the step's
 * comments.
 */
async function validateStep(text: string, policy = operatorPolicyIn(text)) {
  const pipeline = text.replace(/^(?=.)/gm, "    ");
  const dir = dirOf({
    "policy.cedar": policy,
    "composition.yaml": `\
apiVersion: apiextensions.crossplane.io/v1
kind: Composition
metadata: {name: things}
spec:
  compositeTypeRef: {apiVersion: example.org/v1, kind: XThing}
  mode: Pipeline
  pipeline:
${pipeline}`,
  });
  const operator = `--sandbox-policy-file=${join(dir, "policy.cedar")}`;
  const { code, stderr, stdout } = await validate([
    join(dir, "composition.yaml"),
    "--resolve",
    "--output=json",
    ...(policy === "" ? [] : [operator]),
  ]);
  return { code, stderr, verdict: jsonLines(stdout)[0] };
}

describe("cli/module/step --function-name", () => {
  it("sets functionRef.name", async () => {
    const { stdout } = await step(null, "--function-name=acme-function-wasm");

    expect(parse(stdout)[0].functionRef).toEqual({
      name: "acme-function-wasm",
    });
  });
});

describe("cli/module/step --pull-secret", () => {
  const LOGIN = { username: "me", password: "hunter2" };
  const FLAG = "--pull-secret=team/pull";

  /** Runs `module step` with a Docker login. */
  function loggedInStep(...flags: string[]) {
    registry.addModule("team/greeter", { wasm: WASM, tag: "v1" });
    const auths = { [registry.authority]: LOGIN };
    const dir = dirOf({ "config.json": JSON.stringify({ auths }) });
    return runModule(
      ["step", `${registry.authority}/team/greeter:v1`, ...flags],
      { env: { DOCKER_CONFIG: dir } },
    );
  }

  it.each([
    { required: [], want: "registry" },
    { required: ["registry"], want: "registry-pull" },
  ])("adds the credential $want", async ({ required, want }) => {
    const manifest = { requires: { credentials: required } };

    const text = await step(manifest, FLAG);
    const json = await step(manifest, FLAG, "--output=json");

    const [printed] = parse(text.stdout);
    expect(printed).toEqual(JSON.parse(json.stdout).step);
    expect(printed.input.module.oci.credentials).toBe(want);
    expect(printed.credentials.slice(required.length)).toEqual([
      {
        name: want,
        source: "Secret",
        secretRef: { namespace: "team", name: "pull" },
      },
    ]);
  });

  it.each(["requireBasic", "requireBearer"] as const)(
    "is advised in a note if the registry refuses an anonymous pull: %s",
    async (requireLogin) => {
      registry[requireLogin](LOGIN);

      expect(await loggedInStep()).toMatchObject({
        code: 0,
        stderr: expect.stringMatching(
          /^module step: note: .* cannot be pulled anonymously: .* --pull-secret <namespace>\/<name>.*\n$/u,
        ),
      });
      expect(await loggedInStep(FLAG)).toMatchObject({ code: 0, stderr: "" });
    },
  );

  it("is not advised if the registry issues tokens to anyone", async () => {
    registry.requireBearer(null);

    expect(await loggedInStep()).toMatchObject({ code: 0, stderr: "" });
  });

  it("is not advised, and the command succeeds, if the check gets no response", async () => {
    registry.intercept(({ path }) =>
      path.includes("/manifests/sha256:") ? "hang" : "pass",
    );

    expect(await loggedInStep()).toMatchObject({ code: 0, stderr: "" });
  }, 20_000);

  it.each(["pull", "/pull", "team/", "a/b/c", "a.b/pull", "team/Pull"])(
    "refuses %j",
    async (value) => {
      const { code, stderr } = await step(null, `--pull-secret=${value}`);

      expect(code).toBe(2);
      expect(stderr).toMatch(/--pull-secret.* expected the namespace and/u);
      expect(stderr).toContain(value);
    },
  );

  it("is refused for a tenant hook", async () => {
    expect(await step(null, FLAG, "--from=spec.hook")).toMatchObject({
      code: 2,
      stderr: expect.stringContaining("cannot be used with --from"),
    });
  });
});

describe("cli/module/step --from", () => {
  it("prints the cookbook's tenant hook, which passes validate without a policy warning", async () => {
    const text = await step(null, "--from=spec.hook");
    const json = await step(null, "--from=spec.hook", "--output=json");

    const { input } = parse(text.stdout)[0];
    expect(input).toEqual(JSON.parse(json.stdout).step.input);
    expect(input).toMatchObject({
      module: RECIPE.module,
      profile: RECIPE.profile,
    });
    expect(input.compositionPolicy).toContain(
      `Repository::"${registry.authority}/team/greeter"`,
    );
    expect(input.compositionPolicy.match(/^permit/gmu)).toHaveLength(2);
    expect(text.stdout).toContain(`spec.hook: { ref: "${text.ref}" }`);
    expect(await validateStep(text.stdout)).toMatchObject({
      code: 0,
      verdict: { warnings: [{ code: "not-resolved" }] },
    });
  });

  it.each([
    ["status.module", true],
    ['status["addOn"].module', true],
    ["status[a.b]", true],
    ["status.hooks[0]", true],
    ["spec.status.module", false],
  ])(
    "agrees with validate on whether a restore drops %s",
    async (from, isDropped) => {
      const { stderr, stdout } = await step(null, `--from=${from}`);
      const warns = async (text: string) =>
        JSON.stringify(await validateStep(text)).includes('"from-status"');

      expect(/warning: .*restore.*deletes/u.test(stderr)).toBe(isDropped);
      expect(await warns(stdout)).toBe(isDropped);
      expect(
        await warns(stdout.replace("allowEmpty: true", "allowEmpty: false")),
      ).toBe(false);
    },
  );

  it("permits only the declared kinds, at a pinned version and in the tenant's namespace", async () => {
    const manifest = {
      composes: [{ kind: "apps/Deployment", changes: ["add"] }],
      requires: { resources: [{ kind: "core/ConfigMap", by: ["labels"] }] },
    };
    const { stdout } = await step(manifest, "--from=spec.hook");
    const policy = parse(stdout)[0].input.compositionPolicy;
    const deployment = (apiVersion: string) =>
      adding({ "hook-a": object(apiVersion, "Deployment") });
    const listing = (namespace: string) => (response) => {
      response.requirements = {
        resources: { a: { apiVersion: "v1", kind: "ConfigMap", namespace } },
      };
    };

    const calls = await Promise.all(
      [
        deployment("apps/v1"),
        listing("team-a"),
        deployment("apps/v2"),
        listing("team-b"),
      ].map((module) => callHook({ policy, module })),
    );

    expect(calls.map(({ refusal }) => refusal === "")).toEqual([
      true,
      true,
      false,
      false,
    ]);
  });

  it("refuses a module that requires a Secret, which only a pinned step delivers", async () => {
    const manifest = {
      requires: { resources: [{ kind: "core/Secret", by: ["name"] }] },
    };

    expect(await step(manifest, "--from=spec.hook")).toMatchObject({
      code: 2,
      stderr: expect.stringContaining("step credential"),
    });
    expect(await step(manifest)).toMatchObject({ code: 0 });
  });

  it("refuses a field outside spec and status", async () => {
    await expect(step(null, "--from=metadata.name")).resolves.toMatchObject({
      code: 2,
      stderr: expect.stringMatching(/--from.*expected spec/u),
    });
  });
});

describe("cli/module/step --response-cache", () => {
  it("writes a responseCache that validate admits", async () => {
    const text = await step(null, "--response-cache", "1h");
    const json = await step(null, "--response-cache=1h", "--output=json");

    const responseCache = { maxAge: "1h" };
    expect(parse(text.stdout)[0].input).toMatchObject({ responseCache });
    expect(JSON.parse(json.stdout).step.input).toMatchObject({ responseCache });
    expect(await validateStep(text.stdout)).toMatchObject({ code: 0 });
  });

  it.each(["0", "0s", "1d", "60"])("refuses the duration %s", async (text) => {
    await expect(step(null, "--response-cache", text)).resolves.toMatchObject({
      code: 2,
      stderr: expect.stringMatching(
        /--response-cache.*expected a positive Go duration/u,
      ),
    });
  });
});

describe("cli/module/step", () => {
  const credentials = {
    credentials: [
      "cmdb",
      'My "own" \\ // permit(principal, action, resource);',
    ],
    env: [
      { name: "URL", fromCredential: { name: "db", key: "url" } },
      { name: "TOKEN", fromCredential: { name: "db", key: "token" } },
      { name: "USER", fromCredential: { name: "cmdb", key: "user" } },
    ],
  };
  const egress = {
    http: [
      { host: "api.example.com", methods: ["GET", "POST"], pathPrefix: "/v1/" },
      { hostPattern: "*.example.org", methods: ["GET"] },
      { host: "2001:db8::1", methods: ["GET"], scheme: "http", port: 8080 },
    ],
  };
  const schema = {
    type: "object",
    properties: {
      greeting: {
        type: "string",
        minLength: 1,
        description: "Whom\nit greets.",
      },
      loud: { type: "boolean", default: false },
      labels: {
        type: "object",
        properties: {
          team: { $ref: "#/$defs/team" },
          cost: { type: "integer" },
        },
        required: ["team"],
      },
    },
    required: ["greeting", "labels"],
    additionalProperties: false,
    $defs: { team: { enum: ["a", "b"], title: "Who pays" } },
  };

  it.each([
    { name: "without a manifest", manifest: null },
    { name: "that requires nothing", manifest: {} },
    {
      name: "with credentials and env",
      manifest: { requires: credentials },
      granted: { env: ["URL", "TOKEN", "USER"] },
    },
    {
      name: "with egress",
      manifest: { requires: { egress } },
      warnings: [{ code: "egress-unsigned" }],
    },
    {
      name: "that accepts any credential",
      manifest: { requires: { credentials: ["*", "db"] } },
    },
    {
      name: "with a private /tmp",
      manifest: { requires: { filesystem: { privateTmp: true } } },
    },
    {
      name: "that composes resources",
      manifest: {
        composes: [{ kind: "apps/Deployment", changes: ["add"] }],
        requires: { resources: [{ kind: "core/ConfigMap", by: ["name"] }] },
      },
    },
    { name: "with a schema", manifest: { config: { schema } } },
    {
      name: "with credentials, egress, resources and a schema",
      manifest: {
        composes: [{ kind: "apps/Deployment" }],
        requires: { ...credentials, egress },
        config: { schema },
      },
      granted: { env: ["URL", "TOKEN", "USER"] },
      warnings: [{ code: "egress-unsigned" }],
    },
  ])(
    "prints a step that passes validate unchanged, for a module $name",
    async ({ manifest, granted = {}, warnings = [] }) => {
      const text = await step(manifest);
      const json = await step(manifest, "--output=json");

      const printedStep = JSON.parse(json.stdout);
      const want = { verdict: "admitted", message: null, warnings, ...granted };
      expect(text).toMatchObject({ code: 0, stderr: "" });
      expect(parse(text.stdout)).toEqual([printedStep.step]);
      expect(printedStep.step.input.module.oci).toEqual({ ref: text.ref });
      expect(await validateStep(text.stdout)).toMatchObject({
        code: 0,
        stderr: "",
        verdict: want,
      });
      expect(operatorPolicyIn(text.stdout)).toBe(
        printedStep.operatorPolicy ?? "",
      );
    },
  );

  describe("when the step is upgraded to a later module version", () => {
    const rule = {
      host: "api.example.com",
      methods: ["GET"],
      pathPrefix: "/v1/",
    };
    const variable = (name: string, credential = "db") => ({
      name,
      fromCredential: { name: credential, key: "a" },
    });
    const base = {
      egress: { http: [rule] },
      env: [variable("URL")],
      credentials: ["cmdb"],
    };
    const http = (change: object) => ({
      ...base,
      egress: { http: [{ ...rule, ...change }] },
    });
    const tmp = { filesystem: { privateTmp: true } };

    /**
     * Validates the first version's step with the second version's reference, under an operator
     * policy that grants everything the second requires.
     */
    async function upgrade(first: object | null, second: object) {
      const old = await step(first && { requires: first });
      const next = await step({ requires: second });
      const text = old.stdout.replace(old.ref, next.ref);
      return (await validateStep(text, operatorPolicyIn(next.stdout))).verdict;
    }

    it.each<[string, object | null, object]>([
      [
        "egress when the first version had no manifest",
        null,
        { egress: { http: [rule] } },
      ],
      ["/tmp when the first version had no manifest", null, tmp],
      ["a new credential", {}, { credentials: ["db"] }],
      ["a new environment variable", {}, { env: [variable("URL")] }],
      [
        "egress added to a credential",
        { credentials: ["db"] },
        { egress: { http: [rule] } },
      ],
      [
        "an environment variable from a granted credential",
        { credentials: ["db"] },
        { env: [variable("URL")] },
      ],
      ["/tmp added to other capabilities", base, { ...base, ...tmp }],
      ["another credential", base, { ...base, credentials: ["other"] }],
      [
        "another environment variable",
        base,
        { ...base, env: [variable("URL"), variable("TOKEN")] },
      ],
      [
        "an environment variable from another credential",
        base,
        { ...base, env: [variable("URL", "other")] },
      ],
      ["another host", base, http({ host: "example.org" })],
      ["a subdomain", base, http({ host: "a.api.example.com" })],
      [
        "a wildcard",
        base,
        http({ host: undefined, hostPattern: "*.api.example.com" }),
      ],
      [
        "the parent domain of a wildcard",
        http({ host: undefined, hostPattern: "*.example.com" }),
        http({ host: "example.com" }),
      ],
      ["another method", base, http({ methods: ["GET", "POST"] })],
      ["another path", base, http({ pathPrefix: "/v2/" })],
      ["every path", base, http({ pathPrefix: undefined })],
      ["plain http", base, http({ scheme: "http", port: 443 })],
      ["another port", base, http({ port: 8443 })],
      [
        "one host's method on another host",
        {
          egress: {
            http: [
              rule,
              { host: "example.org", methods: ["POST"], pathPrefix: "/v1/" },
            ],
          },
        },
        { egress: { http: [{ ...rule, methods: ["POST"] }] } },
      ],
    ])("refuses a version that requires %s", async (_name, first, second) => {
      expect(await upgrade(first, second)).toMatchObject({
        verdict: "refused",
        message: expect.stringContaining("compositionPolicy does not permit"),
      });
    });

    it("admits a version that requires less", async () => {
      expect(
        await upgrade({ ...base, ...tmp }, { credentials: ["cmdb", "db"] }),
      ).toMatchObject({ verdict: "admitted" });
    });

    it("refuses a version that no longer requires one of the step's credentials", async () => {
      expect(await upgrade(base, { credentials: ["cmdb"] })).toMatchObject({
        code: "credential-withheld",
      });
    });

    it("restricts only the resource actions that the first version's manifest listed", async () => {
      const old = await step({ composes: [{ kind: "core/ConfigMap" }] });
      const next = await step({
        composes: [
          { kind: "core/ConfigMap" },
          { kind: "core/Secret", changes: ["add"] },
        ],
        requires: { resources: [{ kind: "core/Pod" }] },
      });

      const { verdict } = await validateStep(
        old.stdout.replace(old.ref, next.ref),
      );

      expect(old.stdout).toContain("// - required resources (requireResource)");
      expect(old.stdout).not.toContain("// - composed resources");
      expect(verdict).toMatchObject({
        warnings: [
          { message: expect.stringContaining("composes core/Secret (add)") },
        ],
      });
    });
  });

  it("prints the complete step with explanatory comments", async () => {
    const { ref, stdout } = await step({
      requires: {
        env: [
          { name: "URL", fromCredential: { name: "registry", key: "url" } },
        ],
      },
      composes: [{ kind: "apps/Deployment", changes: ["add"] }],
      config: { schema },
    });

    expect(stdout).toBe(`\
- step: greeter
  functionRef:
    name: function-wasm
  input:
    apiVersion: wasm.fn.crossplane.io/v1
    kind: Input
    module:
      type: OCI
      oci:
        ref: ${ref}
        # credentials: registry-pull # for a private registry, with the credential below
    # Permits what the module's manifest declares and forbids other capabilities.
    compositionPolicy: |
      permit (principal, action == Action::"setEnv",
              resource == Capability::"env")
      when { ["URL"].containsAll(context.keys) };

      permit (principal, action == Action::"spendCredential",
              resource == Credential::"registry")
      unless { context has repository };

      permit (principal, action == Action::"composeResource",
              resource == Kind::"apps/Deployment")
      when { ["add"].contains(context.change) };

      forbid (principal, action == Action::"usePrivateTmp", resource);
      forbid (principal, action == Action::"grantEgress", resource);

      // Not restricted by this policy:
      // - required resources (requireResource): the manifest lists none
      // - the namespaces and names of objects
      // - conditions (setCondition)
      // - the pipeline context (setContext)
    # From the module's schema; \`module inspect --schema\` prints all of it.
    config:
      greeting: CHANGE-ME # string, required: Whom it greets.
      # loud: false # boolean, default false
      labels: # object, required
        team: a # one of "a", "b", required: Who pays
        # cost: 0 # integer
  credentials:
    # The module needs this key of the Secret: url
    - name: registry
      source: Secret
      secretRef:
        namespace: crossplane-system
        name: registry
    # Pull credential; the module never receives it.
    # - name: registry-pull
    #   source: Secret
    #   secretRef:
    #     namespace: crossplane-system
    #     name: registry-pull
# The operator's policy (--sandbox-policy-file) must permit what the module requires:
#
# permit (principal, action == Action::"setEnv",
#         resource == Capability::"env")
# when { ["URL"].containsAll(context.keys) };
#
# permit (principal, action == Action::"spendCredential",
#         resource == Credential::"registry")
# unless { context has repository };
`);
  });

  it("uses a pull credential once the credential lines are uncommented", async () => {
    const { ref, stdout } = await step({});

    const [printedStep] = parse(
      stdout.replace(/^( +)# (?=credentials:|- name| )/gm, "$1"),
    );

    expect(printedStep.input.module.oci).toEqual({
      ref,
      credentials: "registry",
    });
    expect(printedStep.credentials).toEqual([
      {
        name: "registry",
        source: "Secret",
        secretRef: { namespace: "crossplane-system", name: "registry" },
      },
    ]);
  });

  it("comments out the whole config when no field is required", async () => {
    const { stdout } = await schemaStep({
      properties: {
        size: { type: ["integer", "null"], minimum: 3 },
        tags: { type: "array", items: { type: "string" }, default: ["a"] },
        more: {
          properties: {
            deep: { anyOf: [{ type: "string" }, { type: "null" }] },
          },
        },
      },
    });

    expect(stdout).toContain(`
    # config:
    #   size: 3 # integer or null
    #   tags: ["a"] # array of string, default ["a"]
    #   more: # object
    #     deep: CHANGE-ME # string or null
`);
    expect(parse(stdout)[0].input).not.toHaveProperty("config");
  });

  it("warns when the sample config does not satisfy the schema", async () => {
    const schema = {
      properties: { id: { type: "string", pattern: "^[0-9]+$" } },
      required: ["id"],
    };

    const { stdout } = await schemaStep(schema);
    const json = await schemaStep(schema, "--output=json");

    expect(stdout).toMatch(
      /\n {4}# This config does not satisfy the schema: \/id: .*\n/,
    );
    expect(JSON.parse(json.stdout)).toMatchObject({
      configProblem: expect.stringMatching(/^\/id: /),
      configSchema: schema,
    });
  });

  it.each([
    ["a newline", "a\nb: 1"],
    ["a carriage return", "a\r- step: evil"],
    ["a Unicode line separator", "\u2028x: 1"],
    ["a next-line character (U+0085)", "\u0085x: 1"],
    ["an ANSI escape sequence", "\u001b[2J"],
    ["a comment marker", "# x"],
    ["a single quote", "'"],
    ["a double quote", '"'],
    ["an explicit key marker", "? x"],
    ["the name __proto__", "__proto__"],
    ["a YAML 1.1 boolean", "no"],
    ["a numeric string", "12"],
    ["a blank string", " "],
    ["an empty string", ""],
    ["a 300-character string", "x".repeat(300)],
  ])("does not let %s in a schema inject YAML", async (_name, text) => {
    const property = { description: text, default: text, title: text };
    const properties = { [text]: property, b: property, c: { enum: [text] } };

    for (const required of [[], ["b", "c"]]) {
      const printed = await schemaStep({ properties, required });

      const [printedStep, ...others] = parse(printed.stdout);
      expect(others).toEqual([]);
      expect(Object.keys(printedStep)).toEqual([
        "step",
        "functionRef",
        "input",
      ]);
      expect(printedStep.input.config).toEqual(
        required.length === 0 ? undefined : { b: text, c: text },
      );
      expect(printed.stdout).not.toMatch(/(?!\n)[\p{Cc}\p{Cf}\p{Zl}\p{Zp}]/u);
      expect(await validateStep(printed.stdout)).toMatchObject({ code: 0 });
    }
  });

  it.each([
    {
      name: "itself",
      schema: { properties: { a: { $ref: "#" } }, required: ["a"] },
    },
    {
      name: "itself through array items",
      schema: {
        properties: { a: { $ref: "#/$defs/l" } },
        required: ["a"],
        $defs: {
          l: { type: "array", minItems: 64, items: { $ref: "#/$defs/l" } },
        },
      },
    },
    {
      name: "itself many times",
      schema: {
        properties: Object.fromEntries(
          Array.from({ length: 500 }, (_, i) => [`p${i}`, { $ref: "#" }]),
        ),
      },
    },
  ])("terminates for a schema that refers to $name", async ({ schema }) => {
    const { code, stdout } = await schemaStep(schema);

    expect(code).toBe(0);
    expect(stdout.length).toBeLessThan(1_000_000);
    expect(parse(stdout)).toHaveLength(1);
  });

  it("merges allOf and $ref with sibling keywords", async () => {
    const { stdout } = await schemaStep({
      properties: {
        size: {
          allOf: [{ $ref: "#/$defs/Size" }],
          default: "s",
          description: "How large",
        },
        "a/b": { $ref: "#/$defs/a~1b" },
      },
      $defs: {
        Size: { type: "string", description: "A size" },
        "a/b": { type: "number" },
      },
    });

    expect(stdout).toContain('size: s # string, default "s": How large\n');
    expect(stdout).toContain("a/b: 0 # number\n");
  });

  it("exits with 1 for a module that this runtime cannot run", async () => {
    const newer = await step({ minRuntime: "99.0.0" });
    const broken = await step({ abi: 7 });

    expect(newer).toMatchObject({ code: 1, stdout: "" });
    expect(newer.stderr).toContain("requires runtime v99.0.0 or newer");
    expect(broken).toMatchObject({ code: 1, stdout: "" });
  });

  it.each([
    { ref: "a/b", want: "expected a tag or" },
    { ref: "", want: 'got ""' },
    { ref: "127.0.0.1:1/a/b:v1", want: "connection refused" },
  ])("exits with 2 for the reference $ref", async ({ ref, want }) => {
    const outcome = await runModule(["step", ref]);

    expect(outcome).toMatchObject({ code: 2, stdout: "" });
    expect(outcome.stderr).toMatch(/^module step: .*\n$/);
    expect(outcome.stderr).toContain(want);
  });
});
