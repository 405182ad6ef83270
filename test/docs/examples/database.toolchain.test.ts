import { generateKeyPairSync } from "node:crypto";
import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { join } from "node:path";
import { parseEnv } from "node:util";

import {
  afterAll,
  beforeAll,
  describe,
  expect,
  it,
  onTestFinished,
} from "vitest";
import { parse } from "yaml";

import { codeBlocks, unindented } from "../../support/code-blocks.js";
import { patternOf, textOf } from "../../support/committed-files.js";
import {
  applyEdit,
  EDIT,
  exampleFiles,
  linkDependencies,
  upgradeSection,
  upgradeSource,
} from "../../support/database-example.js";
import {
  type LoopbackNamespace,
  REGISTRY,
  startNamespace,
} from "../../support/loopback-namespace.js";
import { SHARED_CACHE } from "../../support/shared-cache.js";
import { missingTool } from "../../support/tools.js";
import {
  project as temporaryProject,
  tempDir,
} from "../../support/harness/workspace.js";
import { installCli } from "../../support/harness/command.js";

const PAGE = textOf("docs/database-example.md");
/** Matches the page's steps: commands, their output, and edit instructions. */
const PARTS = new RegExp(
  `\`\`\`(?<language>sh|text)\n(?<text>.*?)\`\`\`|${EDIT.source}`,
  "gsu",
);
const WORKFLOW = parse(
  textOf("examples/database/.github/workflows/module.yaml"),
);
/** The steps that need a published CLI or Docker. */
const SKIPPED_STEPS = ["Install the CLI", "Log in to the registry"];
const TOOLS = ["cosign", "docker-registry", "ip", "jq"] as const;
const TIMEOUT_MS = 900_000;

describe("docs/database-example.md", () => {
  it("shows only excerpts that are in the example's files", () => {
    const sources = unindented(exampleFiles().map(textOf).join(""));
    const excerpts = [...codeBlocks(PAGE, "ts"), ...codeBlocks(PAGE, "yaml")];

    expect(excerpts).not.toEqual([]);
    expect(
      excerpts.filter((excerpt) => !sources.includes(unindented(excerpt))),
    ).toEqual([]);
  });
});

describe("the Database example's workflow", () => {
  it.each(["check", "release"])(
    "installs the CLI in the job %s when npm refuses URLs, as npm 12 does",
    async (job) => {
      const { dir, run } = temporaryProject({
        "package/package.json": { name: "stand-in", version: "1.0.0" },
      });
      await run("tar -czf served.tgz package");
      const server = createServer((_request, response) =>
        response.end(readFileSync(join(dir, "served.tgz"))),
      ).listen(0, "127.0.0.1");
      onTestFinished(() => void server.close());
      await once(server, "listening");

      await run(`
        export FUNCTION_WASM_PACKAGE=http://127.0.0.1:${server.address().port}/cli.tgz RUNNER_TEMP=$PWD no_proxy=127.0.0.1
        export npm_config_prefix=$PWD npm_config_allow_remote=none npm_config_offline=true
        ${scriptOf("Install the CLI", job)}`);

      expect(await run("ls lib/node_modules")).toBe("stand-in\n");
    },
  );
});

/** The tests are the stages of one project, outside the repository, and run in order. */
describe.skipIf(TOOLS.some(missingTool))("examples/database", () => {
  let dir = "";
  let project = "";
  let namespace: LoopbackNamespace;
  const secrets: Record<string, string> = { COSIGN_PASSWORD: "hunter2" };

  beforeAll(async () => {
    dir = tempDir();
    project = join(dir, "database");
    installCli(dir);
    namespace = await startNamespace(dir);
  });
  afterAll(async () => {
    await namespace.stop();
  });

  it(
    "runs each command and edit of the page, with the documented output and no warning",
    async () => {
      const [steps = ""] = PAGE.split("\n## Release\n");
      const failed: string[] = [];
      let output = "";
      for (const { groups: part = {} } of steps.matchAll(PARTS)) {
        const { language, text = "" } = part;
        if (language === undefined) applyEdit(project, part);
        else if (language === "text") expect(output).toMatch(patternOf(text));
        else
          for (const command of text.trim().split(/(?<!\\)\n/u)) {
            const isCopy = command.includes("--example");
            const result = await run(command, {}, isCopy ? dir : project);
            if (isCopy) await linkDependencies(project);
            ({ output } = result);
            if (result.code !== 0) failed.push(output);
            expect(output).not.toContain("warning:");
          }
      }

      expect(failed).toEqual([
        expect.stringContaining("'storageEncripted' does not exist"),
        expect.stringContaining("render: plan: delete"),
      ]);
    },
    TIMEOUT_MS,
  );

  it("renders a new Database without a warning, as not ready", async () => {
    const output = await succeed(
      "function-wasm render xr.yaml composition.yaml --module-dir out --xrd xrd.yaml --crds crds",
    );

    expect(output).not.toContain("warning:");
    expect(output).toMatch(/status: "False"\n +type: Ready/u);
    expect(output).toContain("\nkind: Instance\n");
    expect(output).not.toContain("\nkind: Secret\n");
  });

  it.each([
    ["a deletion", "xr.yaml", "10.0.0.0/20, ", "", "plan: delete"],
    [
      "a field that the CRD lacks",
      "crds/instances.rds.aws.m.upbound.io.yaml",
      "multiAz:",
      "multiZone:",
      "does not declare spec.forProvider.multiAz",
    ],
  ])("the workflow fails for %s", async (_what, file, from, to, message) => {
    const original = readFileSync(join(project, file));
    applyEdit(project, { file, from, to });

    const { code, output } = await run(scriptOf("Render against the CRDs"));

    writeFileSync(join(project, file), original);
    expect(output).toContain(message);
    expect(code).toBe(1);
  });

  it(
    "the workflow releases a signed, precompiled module, and pins it in a branch",
    async () => {
      await createKeys();
      await succeed(`
        git init --quiet --bare ../origin.git
        git init --quiet
        git remote add origin ../origin.git
        # .gitignore expects a directory, not the test's link to one.
        echo node_modules >> .git/info/exclude
        git add .
        git -c user.name=test -c user.email=test@example.org commit --quiet --message first
      `);
      // There is nothing to compare with before the first release.
      await succeed(scriptOf("Compare with the released version"));

      await runJob("release");

      const deployed = await succeed(
        "git --git-dir ../origin.git show deploy-v1.0.0:deploy/composition.yaml",
      );
      expect(parse(deployed).spec.pipeline[0].input.module).toEqual({
        type: "OCI",
        oci: {
          ref: expect.stringMatching(/\/database:v1\.0\.0@sha256:\w{64}$/u),
        },
      });
      await succeed(
        "function-wasm module compile --check deploy --compiled-code-public-key ../compiled-code.pub",
      );
      expect(
        await succeed(
          "function-wasm validate deploy/composition.yaml --resolve --cosign-key ../cosign.pub",
        ),
      ).toContain("1 admitted, 0 refused");
    },
    TIMEOUT_MS,
  );

  it(
    "the workflow checks the second version, and reports how it differs from the release",
    async () => {
      const [summary = ""] = codeBlocks(upgradeSection(), "text");
      upgradeSource(project);

      await runJob("check");

      expect(readFileSync(join(dir, "summary"), "utf8")).toMatch(
        patternOf(summary),
      );
    },
    TIMEOUT_MS,
  );

  it(
    "the workflow's gate fails for a version that deletes a resource",
    async () => {
      applyEdit(project, {
        file: "src/resources.ts",
        from: '[...xr.spec.allowedCidrs, "10.9.0.0/24"]',
        to: "xr.spec.allowedCidrs.slice(1)",
      });
      await succeed(scriptOf("Build"));

      const { code } = await run(
        scriptOf("Compare with the released version"),
        { GITHUB_STEP_SUMMARY: join(dir, "summary") },
      );

      expect(readFileSync(join(dir, "summary"), "utf8")).toContain("delete 1");
      expect(code).toBe(1);
    },
    TIMEOUT_MS,
  );

  async function createKeys(): Promise<void> {
    const { privateKey, publicKey } = generateKeyPairSync("ed25519", {
      privateKeyEncoding: { type: "pkcs8", format: "pem" },
      publicKeyEncoding: { type: "spki", format: "pem" },
    });
    writeFileSync(join(dir, "compiled-code.pub"), publicKey);
    secrets["COMPILED_CODE_KEY"] = privateKey;
    await succeed("cd .. && cosign generate-key-pair", secrets);
    secrets["COSIGN_PRIVATE_KEY"] = readFileSync(
      join(dir, "cosign.key"),
      "utf8",
    );
  }

  /** Runs a job's `run` steps in the project, which stands in for the checkout and the artifact. */
  async function runJob(job: string): Promise<void> {
    const envFile = join(dir, "env");
    writeFileSync(envFile, "");
    for (const { name, run: script, env = {} } of WORKFLOW.jobs[job].steps) {
      if (script === undefined || SKIPPED_STEPS.includes(name)) continue;
      const stepEnv = Object.entries<string>(env).map(([key, expression]) => [
        key,
        secrets[/secrets\.(\w+)/u.exec(expression)?.[1] ?? ""],
      ]);
      await succeed(script, {
        ...parseEnv(readFileSync(envFile, "utf8")),
        ...Object.fromEntries(stepEnv),
        MODULE: `${REGISTRY}/database`,
        GITHUB_ENV: envFile,
        GITHUB_REF_NAME: "v1.0.0",
        GITHUB_STEP_SUMMARY: join(dir, "summary"),
        RUNNER_TEMP: dir,
      });
    }
  }

  async function succeed(script: string, env = {}): Promise<string> {
    const { code, output } = await run(script, env);
    expect(code, `${script}\n${output}`).toBe(0);
    return output;
  }

  function run(script: string, env = {}, cwd = project) {
    return namespace.shell(script, cwd, {
      PATH: `${join(dir, "bin")}:${process.env["PATH"] ?? ""}`,
      ...SHARED_CACHE,
      DOCKER_CONFIG: dir,
      INSECURE_REGISTRY: REGISTRY,
      TUF_ROOT: join(dir, "tuf"),
      npm_config_update_notifier: "false",
      ...env,
    });
  }
});

function scriptOf(step: string, job = "check"): string {
  return WORKFLOW.jobs[job].steps.find(({ name }) => name === step).run;
}
