import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";

import { create } from "@bufbuild/protobuf";
import {
  afterAll,
  beforeAll,
  describe,
  expect,
  it,
  onTestFinished,
} from "vitest";
import { parse } from "yaml";

import { RunFunctionResponseSchema } from "../../src/gen/run_function_pb.js";
import {
  committedFiles,
  patternOf,
  textOf,
} from "../support/committed-files.js";
import {
  type DockerRegistry,
  haveDockerRegistry,
  startDockerRegistry,
} from "../support/harness/registry/docker-registry.js";
import { moduleWithResponse } from "../support/fixed-response.js";
import { freePort } from "../support/harness/free-port.js";
import { SHARED_CACHE } from "../support/shared-cache.js";
import { linkInstalled } from "../support/typescript-example.js";
import { tempDir } from "../support/harness/workspace.js";
import { installCli } from "../support/harness/command.js";

/** The page's sections by title. The cluster tests cover a subsection "In a cluster". */
const SECTIONS = new Map(
  textOf("docs/cookbook.md")
    .split(/^## /mu)
    .slice(1)
    .map((text) => [
      text.slice(0, text.indexOf("\n")),
      text.replace(/^### In a cluster\n.*/msu, ""),
    ]),
);

/** This guide stands for the cookbook's section of the same title. The migration recipes' tests run its Go and Python. */
const GUIDE = textOf("docs/call-an-api.md").replaceAll(
  /```(?:go|python|rust)\n.*?```/gsu,
  "",
);

/** Matches what a reader acts on: code blocks, edits, and the instruction to copy a reference. */
const PARTS =
  /```(?<language>\w+)\n(?<text>.*?)```|In `(?<file>[^`]+)`, replace `(?<from>[^`]+)` with `(?<to>[^`]+)`|(?<copy>Copy the printed reference into `xr\.yaml`)/gsu;

const FILES = committedFiles().filter((file) =>
  file.startsWith("examples/cookbook/"),
);

const RENDER = "function-wasm render xr.yaml composition.yaml --module-dir out";
const SLOW_MS = 900_000;

/**
 * Follows docs/cookbook.md as a reader does, in one project. The registry and the API are servers
 * on loopback that the test starts.
 */
describe.skipIf(!haveDockerRegistry())("docs/cookbook", () => {
  const followed = new Set<string>();
  let dir = "";
  let project = "";
  let apiPort = 0;
  let registry: DockerRegistry;

  beforeAll(async () => {
    dir = tempDir();
    project = dir;
    registry = await startDockerRegistry();
    installCli(dir);
    expect(await follow("Set up")).toEqual([]);
  }, SLOW_MS);
  afterAll(async () => {
    await registry.stop();
  });

  it(
    "labels every resource, and requires a cost center",
    async () => {
      expect(await follow("Mandatory labels")).toEqual([0]);
      expectAdmitted();

      replaceIn("xr.yaml", "costCenter", "team");
      expectFailure(
        RENDER,
        'step "label" returned a fatal result: …: spec.costCenter: expected a string, got nothing',
      );
    },
    SLOW_MS,
  );

  it(
    "accepts only European regions, with a gate that may not change the desired state",
    async () => {
      expect(await follow("Policy gate")).toEqual([1]);
      expectAdmitted();

      replaceIn("xr.yaml", "us-east-1", "eu-west-1");
      expect(run(RENDER).output).toContain(
        "spec:\n  forProvider:\n    region: eu-west-1\n",
      );

      const empty = create(RunFunctionResponseSchema, { desired: {} });
      write("out/recipe.wasm", await moduleWithResponse(empty));

      expect(run(RENDER).output).toContain("does not permit (composeResource)");
    },
    SLOW_MS,
  );

  it(
    "reads the EnvironmentConfig from the context, also in module run",
    async () => {
      expect(await follow("Configuration from an EnvironmentConfig")).toEqual([
        0,
      ]);
      expectAdmitted();
      expectFailure(
        `${RENDER} --skip-function function-environment-configs`,
        'step "settings" returned a fatal result: …: apiextensions.crossplane.io/environment.domain: expected a string, got nothing',
      );
      const { data } = parse(read("environment.yaml")) as { data: object };

      const { output } = run(
        `function-wasm module run out/recipe.wasm --xr xr.yaml --context-values 'apiextensions.crossplane.io/environment=${JSON.stringify(data)}'`,
      );

      expect(output).toContain("DOMAIN: example.com");
    },
    SLOW_MS,
  );

  it(
    "calls the API only if the policy grants both egress and the credential",
    async () => {
      apiPort = await freePort();
      // The guide creates its own project.
      const cookbookProject = project;
      onTestFinished(() => {
        project = cookbookProject;
      });
      project = dir;
      expect(await follow("Call an API with a credential", GUIDE)).toEqual([0]);
      expectAdmitted();
      const render = `${RENDER} --function-credentials secret.yaml --sandbox-policy-file policy.cedar`;

      replaceIn("policy.cedar", '"GET"', '"HEAD"');
      expectFailure(
        render,
        'step "lookup" returned a fatal result: module Path recipe.wasm requires egress GET to host "127.0.0.1" (requires.egress.http[0]), which the operator policy (--sandbox-policy-file) does not permit',
      );
      replaceIn("policy.cedar", '"HEAD"', '"GET"');

      replaceIn("secret.yaml", "hunter2", "hunter2-expired");
      expect(run(render).output).toContain("the CMDB returned 401");

      replaceIn("policy.cedar", 'Credential::"cmdb"', 'Credential::"other"');
      expect(run(render).output).toMatch(/credential "cmdb".*does not permit/u);
    },
    SLOW_MS,
  );

  it(
    "creates the database after its subnet group is ready, and keeps it when that is no longer ready",
    async () => {
      expect(await follow("Ordered creation and deletion")).toEqual([0, 0]);
      expectAdmitted();
      expect(run(`${RENDER} -o observed.yaml`).output).toContain(
        [
          'render: plan: create "database" (Instance team-a/shop-89721c9b4ad8)',
          'render: plan: create "database-uses-subnets" (Usage team-a/shop-3d9ae1980d89)',
          'render: plan: keep "subnets" (SubnetGroup team-a/shop-subnets)',
        ].join("\n"),
      );

      replaceIn("observed.yaml", '"True"', '"False"');
      write("database.yaml", observed("rds", "Instance", "database"));

      const { output } = run(`${RENDER} -o observed.yaml -o database.yaml`);

      expect(output).toContain('plan: keep "database"');
      expect(output).toContain('plan: create "database-uses-subnets"');
    },
    SLOW_MS,
  );

  it(
    "finds that the cached step's module is deterministic",
    async () => {
      expect(await follow("Cache responses")).toEqual([0]);
      expectAdmitted();
    },
    SLOW_MS,
  );

  it(
    "lets a hook add a ConfigMap and refuses other changes, and admits an XR without a hook",
    async () => {
      expect(await follow("Tenant hook")).toEqual([0, 1]);
      expectAdmitted();
      write("bucket.yaml", observed("s3", "Bucket", "bucket"));

      expect(run(`${RENDER} -o bucket.yaml`).output).toContain(
        "BUCKET: shop-1a2b",
      );

      write("xr.yaml", read("xr.yaml").replace(/^spec:.*/msu, "spec: {}"));
      expectAdmitted();
    },
    SLOW_MS,
  );

  it(
    "runs a team's own module, and refuses another team's",
    async () => {
      expect(await follow("Per-team modules")).toEqual([0]);
      expectAdmitted();

      replaceIn("xr.yaml", "team-a/app", "team-b/app");
      expectFailure(
        RENDER,
        'step "app" returned a fatal result: cannot resolve module: module.from: spec.module of the composite resource names ref "…/acme/team-b/app", which the compositionPolicy does not permit (pullModule)',
      );
    },
    SLOW_MS,
  );

  it("has no type error in any recipe", () => {
    for (const file of FILES.filter((name) => name.endsWith(".ts")))
      write(`src/${file.replaceAll("/", "-")}`, textOf(file));

    expect(run("npm run check")).toMatchObject({ status: 0 });
  });

  it("has followed every section of the page", () => {
    expect([...followed]).toEqual([...SECTIONS.keys()]);
  });

  /**
   * Makes a section's edits, runs its commands, and checks their output and its excerpts.
   * @returns the exit code of each command whose output the section shows
   */
  async function follow(
    title: string,
    markdown = SECTIONS.get(title) ?? "",
  ): Promise<(number | null)[]> {
    followed.add(title);
    for (const file of FILES) {
      mkdirSync(dirname(join(dir, file)), { recursive: true });
      writeFileSync(join(dir, file), withTestServers(textOf(file)));
    }
    const section = withTestServers(markdown);
    const codes: (number | null)[] = [];
    let last: Result = { status: 0, output: "" };
    for (const { groups: part = {} } of section.matchAll(PARTS)) {
      const { language, text = "", file, from = "", to = "", copy } = part;
      if (file !== undefined) replaceIn(file, from, to);
      else if (copy !== undefined)
        replaceIn(
          "xr.yaml",
          referenceIn(read("xr.yaml")),
          referenceIn(last.output),
        );
      else if (language === "sh") {
        expect(last).toMatchObject({ status: 0 });
        last = await runBlock(text);
      } else if (language === "text") {
        expect(last.output).toMatch(patternOf(text));
        codes.push(last.status);
      } else {
        const sources = withTestServers(FILES.map(textOf).join(""));
        expect(inOneLine(sources)).toContain(inOneLine(text));
      }
    }
    return codes;
  }

  function withTestServers(text: string): string {
    return text
      .replaceAll("ghcr.io", registry.authority)
      .replaceAll(/\b8080\b/gu, String(apiPort))
      .replaceAll("example-token", "hunter2");
  }

  /** Runs the commands of a block, of which only the last may fail, and returns its result. */
  async function runBlock(block: string): Promise<Result> {
    let last: Result = { status: 0, output: "" };
    for (const line of block.replaceAll("\\\n", "").trim().split("\n")) {
      expect(last).toMatchObject({ status: 0 });
      if (line.startsWith("cd ")) {
        project = join(project, line.slice("cd ".length));
        await linkInstalled(project);
      } else if (line.endsWith(" &")) await startServer(line.slice(0, -2));
      else last = run(line);
    }
    return last;
  }

  /** Starts a server for the rest of the test, and waits for its first output. */
  async function startServer(command: string): Promise<void> {
    const server = spawn("bash", ["-c", `exec ${command}`], { cwd: project });
    onTestFinished(() => {
      server.kill();
    });
    await once(server.stdout, "data");
  }

  function run(command: string): Result {
    const { status, stdout, stderr } = spawnSync("bash", ["-c", command], {
      cwd: project,
      encoding: "utf8",
      env: {
        ...process.env,
        ...SHARED_CACHE,
        PATH: `${join(dir, "bin")}:${process.env["PATH"] ?? ""}`,
        DOCKER_CONFIG: dir,
        INSECURE_REGISTRY: registry.authority,
      },
    });
    return { status, output: `${stdout}${stderr}` };
  }

  function expectFailure(command: string, message: string): void {
    expect(run(command)).toEqual({
      status: 1,
      output: expect.stringMatching(patternOf(message)),
    });
  }

  function expectAdmitted(): void {
    expect(
      run(
        "function-wasm validate composition.yaml --xr xr.yaml --module-dir out",
      ),
    ).toMatchObject({
      status: 0,
      output: expect.stringMatching(/\n[12] admitted, 0 refused, /u),
    });
  }

  function read(file: string): string {
    return readFileSync(join(project, file), "utf8");
  }

  function write(file: string, content: string | Uint8Array): void {
    writeFileSync(join(project, file), content);
  }

  function replaceIn(file: string, from: string, to: string): void {
    expect(read(file)).toContain(from);
    write(
      file,
      read(file).replace(from, () => to),
    );
  }
});

interface Result {
  readonly status: number | null;
  readonly output: string;
}

/** Prettier wraps an excerpt differently from its more indented source. */
function inOneLine(code: string): string {
  return code.replaceAll(/\s+/gu, " ");
}

/** The first reference with a digest in a text. */
function referenceIn(text: string): string {
  const [reference] = /\S+@sha256:\S+/u.exec(text) ?? [];
  if (reference === undefined) throw new Error(`no reference in ${text}`);
  return reference;
}

/** An existing AWS resource of the XR, with this name in the pipeline. */
function observed(service: string, kind: string, name: string): string {
  return JSON.stringify({
    apiVersion: `${service}.aws.m.upbound.io/v1beta1`,
    kind,
    metadata: {
      name: "shop-1a2b",
      namespace: "team-a",
      annotations: { "crossplane.io/composition-resource-name": name },
    },
  });
}
