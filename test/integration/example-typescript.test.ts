import { execFile } from "node:child_process";
import {
  cp,
  mkdir,
  mkdtemp,
  readdir,
  readFile,
  rm,
  writeFile,
} from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";

import { create } from "@bufbuild/protobuf";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { parseAllDocuments } from "yaml";

import {
  addResult,
  childName,
  type Compose,
  getComposite,
  getConfig,
  getDesired,
  getObserved,
  respond,
  setCondition,
  setDesired,
} from "../../examples/typescript/src/wasmfn.js";
import {
  Ready,
  RequirementsSchema,
  Severity,
  Status,
} from "../../src/gen/run_function_pb.js";
import { linkInstalled } from "../support/typescript-example.js";

const program = fileURLToPath(new URL("../../dist/main.js", import.meta.url));
const example = fileURLToPath(
  new URL("../../examples/typescript", import.meta.url),
);
const NAME = "team-labels";

/** Installing and building takes half a minute on a quiet machine. */
const TIMEOUT_MS = 600_000;

/** The folder as `module init` writes it, in a place and with a name of its own. */
describe("integration/example-typescript", { timeout: TIMEOUT_MS }, () => {
  let dir: string;
  let folder: string;
  let built: Ended;

  beforeAll(async () => {
    dir = await mkdtemp(join(tmpdir(), "example-typescript-"));
    folder = join(dir, NAME);
    await copyAs(NAME, folder);
    built = await run("./build");
  }, TIMEOUT_MS);
  afterAll(async () => {
    await rm(dir, { recursive: true, force: true });
  });

  /** Runs a program in the folder. */
  async function run(command: string, ...args: string[]): Promise<Ended> {
    return await end(command, args, {
      cwd: folder,
      env: { ...process.env, XDG_CACHE_HOME: join(dir, "cache") },
    });
  }

  it("builds the module, with its manifest beside it", async () => {
    expect(built).toMatchObject({ code: 0 });

    expect(await readdir(join(folder, "out"))).toEqual(
      expect.arrayContaining([`${NAME}.wasm`, "wasmfn.yaml"]),
    );
  });

  it("has unit tests that need no WebAssembly, and types that hold", async () => {
    const [tests, types] = await Promise.all([
      run("npm", "test"),
      run("npm", "run", "check"),
    ]);

    expect(tests).toMatchObject({ code: 0 });
    expect(tests.stdout).toMatch(/pass 4\b/);
    expect(tests.stdout).toContain("info: greeted composite=world");
    expect(types).toMatchObject({ code: 0 });
  });

  it("is run by module run", async () => {
    const args = ["module", "run", `out/${NAME}.wasm`, "--xr", "xr.yaml"];
    const greeted = await run(program, ...args, "--config", "{greeting: hi}");
    const refused = await run(
      program,
      ...[...args, "--no-manifest", "--config", "{labels: {team: 7}}"],
    );

    expect(greeted).toMatchObject({ code: 0 });
    expect(greeted.stderr).toContain("info: greeted composite=world");
    expect(greeted.stdout).toContain("greeting: hi, world");
    expect(refused).toMatchObject({ code: 1 });
    expect(refused.stderr).toContain(
      "config.labels.team: expected a string, got number",
    );
  });

  it("is rendered with its Composition", async () => {
    const { code, stdout } = await run(
      program,
      ...["render", "xr.yaml", "composition.yaml", "--module-dir", "out"],
      ...["--xrd", "xrd.yaml"],
    );

    expect(code).toBe(0);
    expect(parseAllDocuments(stdout).at(-1)?.toJS()).toMatchObject({
      kind: "ConfigMap",
      metadata: { labels: { team: "platform" } },
      data: { greeting: "hello, world" },
    });
  });

  it.each([
    { name: "without Node", programs: {} },
    { name: "with an old one", programs: { node: "exit 1", npm: "exit 0" } },
  ])("exits with 69 and one sentence $name", async ({ name, programs }) => {
    const bin = join(dir, name);
    await mkdir(bin);
    for (const [file, script] of Object.entries({
      ...programs,
      dirname: "echo .",
    }))
      await writeFile(join(bin, file), `#!/bin/sh\n${script}\n`, {
        mode: 0o755,
      });

    const { code, stderr } = await end("/bin/bash", ["build"], {
      cwd: folder,
      env: { PATH: bin },
    });

    expect(code).toBe(69);
    expect(stderr).toMatch(/^[^\n]*Node 20\.19[^\n]*\n$/);
  });
});

/** What the module's author has in src/wasmfn.ts. */
describe("integration/example-typescript/wasmfn", () => {
  const request = {
    observed: {
      composite: { resource: { spec: { region: "eu", replicas: "three" } } },
      resources: { bucket: { resource: { status: { ready: true } } } },
    },
    input: {
      config: { zones: ["a", "b"], network: { mtu: 1500 }, size: null },
    },
  };

  it("reads and writes resources by name, results and conditions", async () => {
    const response = await respond((request, response) => {
      const region = getComposite(request).object("spec").string("region");
      const bucket = getObserved(request, "bucket")?.object("status");
      setDesired(response, "bucket", { kind: "Bucket", region }, Ready.TRUE);
      setDesired(response, "queue", { kind: "Queue" });
      if (bucket?.boolean("ready") && !getObserved(request, "queue"))
        addResult(response, Severity.WARNING, "no queue yet");
      const kind = getDesired(response, "bucket")?.string("kind") ?? "";
      setCondition(response, "Stored", Status.CONDITION_TRUE, kind);
    }, request);

    expect(response.desired?.resources).toMatchObject({
      bucket: { resource: { kind: "Bucket", region: "eu" }, ready: Ready.TRUE },
      queue: { resource: { kind: "Queue" }, ready: Ready.UNSPECIFIED },
    });
    expect(response.results).toMatchObject([
      { severity: Severity.WARNING, message: "no queue yet" },
    ]);
    expect(response.conditions).toMatchObject([
      { type: "Stored", status: Status.CONDITION_TRUE, reason: "Bucket" },
    ]);
    expect(response.meta?.ttl?.seconds).toBe(60n);
  });

  it("leaves the TTL to the runtime where a function asks for more", async () => {
    const { meta } = await respond((_, response) => {
      response.requirements = create(RequirementsSchema);
    }, request);

    expect(meta).toBeUndefined();
  });

  it("reads the config by type", async () => {
    const read: unknown[] = [];
    await respond((request) => {
      const config = getConfig(request);
      read.push(config.list("zones"), config.object("network").number("mtu"));
      read.push(config.string("size", "small"), config.strings("labels"));
    }, request);

    expect(read).toEqual([["a", "b"], 1500, "small", {}]);
  });

  it.each<[string, Compose]>([
    [
      "config.zones: expected a string, got list",
      (request) => getConfig(request).string("zones"),
    ],
    [
      "config.zones: expected an object, got list",
      (request) => getConfig(request).object("zones"),
    ],
    [
      "config.network.name: expected a string, got nothing",
      (request) => getConfig(request).object("network").string("name"),
    ],
    [
      "config.size: expected a number, got null",
      (request) => getConfig(request).number("size"),
    ],
    [
      "spec.replicas: expected a number, got string",
      (request) => getComposite(request).object("spec").number("replicas", 1),
    ],
  ])("ends the pipeline with %s", async (message, compose) => {
    const { results } = await respond(compose, request);

    expect(results).toMatchObject([{ severity: Severity.FATAL, message }]);
  });

  it.each([
    { parts: ["my-app", "bucket"], name: "my-app-bucket" },
    { parts: ["a".repeat(56), "bucket"], name: `${"a".repeat(56)}-bucket` },
    { parts: ["a".repeat(57), "bucket"], name: `${"a".repeat(54)}-adfd8231` },
    { parts: ["my.app", "Bucket"], name: "my-app-bucket-408754bf" },
    { parts: ["my_app", "Bucket"], name: "my-app-bucket-3a5680d8" },
    { parts: ["-"], name: "x-280c9438" },
    { parts: [""], name: "x-811c9dc5" },
  ])("names a child $name", ({ parts, name }) => {
    const label = /^[a-z0-9](?:[a-z0-9-]{0,61}[a-z0-9])?$/;

    expect(childName(...parts)).toBe(name);
    expect(name).toMatch(label);
  });
});

interface Ended {
  readonly code: number;
  readonly stdout: string;
  readonly stderr: string;
}

async function end(
  command: string,
  args: readonly string[],
  options: { cwd: string; env: NodeJS.ProcessEnv },
): Promise<Ended> {
  return await new Promise((resolve) => {
    execFile(command, args, options, (error, stdout, stderr) => {
      resolve({ code: Number(error?.code ?? 0), stdout, stderr });
    });
  });
}

/** Copies the folder with another word for `greeter`. */
async function copyAs(name: string, to: string): Promise<void> {
  const made = ["node_modules", "out"].map((made) => join(example, made));
  await cp(example, to, {
    recursive: true,
    filter: (source) => !made.includes(source),
  });
  for (const entry of await readdir(to, {
    recursive: true,
    withFileTypes: true,
  })) {
    if (!entry.isFile()) continue;
    const file = join(entry.parentPath, entry.name);
    const text = await readFile(file, "utf8");
    await writeFile(file, text.replaceAll("greeter", name));
  }
  await linkInstalled(to);
}
