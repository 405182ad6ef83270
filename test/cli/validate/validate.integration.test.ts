import { mkdir, readdir, writeFile } from "node:fs/promises";
import { join } from "node:path";

import { beforeAll, describe, expect, it } from "vitest";
import { parse } from "yaml";

import { codeBlock } from "../../support/code-blocks.js";
import { guest } from "../../support/guests.js";
import { tempDir } from "../../support/harness/workspace.js";
import {
  installCli,
  runCli,
  runCommand,
  startCli,
} from "../../support/harness/command.js";
import { patternOf, root, textOf } from "../../support/committed-files.js";
import { runInProcess } from "../../support/harness/in-process.js";

describe("cli/validate", () => {
  /** The command runs without HOME, so `--resolve` uses a temporary cache. */
  const NO_CACHE = expect.stringMatching(/^.*the cache is unusable.*\n$/u);
  let dir: string;

  beforeAll(async () => {
    dir = tempDir();
    for (const name of ["modules", "tmp"]) await mkdir(join(dir, name));
    const put = (name: string, content: string | Uint8Array) =>
      writeFile(join(dir, "modules", name), content);
    await put("v1.wasm", await guest("v1/hello"));
    await put("v2.wasm", await guest("v2/hello"));
    await put("shape.wasm", await guest("shape/no-run"));
    await put("text.wasm", "<html>");
    await put("v1.yaml", "abi: 1\nrequires: {credentials: [db]}\n");
  });

  it("exits with 0, and prints only its report", async () => {
    const file = await write("good.yaml", composition({ path: "v1.wasm" }));

    const { code, stdout, stderr } = await validate([file], "", runCli);

    expect({ code, stderr }).toEqual({ code: 0, stderr: "" });
    expect(stdout.split("\n")).toEqual([
      expect.stringContaining(
        `${file}: Composition/things pipeline[0] a: OK (Path v1.wasm, `,
      ),
      expect.stringMatching(/^ {2}warning: module\.type Path /u),
      expect.stringMatching(/^not checked: whether each module exists, /u),
      "1 admitted, 0 refused, 1 warning",
      "",
    ]);
  });

  it("exits with 1 when a step is refused", async () => {
    const text = composition({ path: "v1.wasm" }) + composition({ pth: "x" });
    const { code, stdout, stderr } = await validate(["-"], text, runCli);

    expect({ code, stderr }).toEqual({ code: 1, stderr: "" });
    expect(stdout).toContain(
      "<stdin>:4: Composition/things pipeline[0] a: refused [field-unknown]: unknown field module.pth, did you mean module.path\n",
    );
    expect(stdout).toMatch(/\n1 admitted, 1 refused, 1 warning\n$/);
  });

  it.each([
    ["/nowhere.yaml", /^validate: cannot read "\/nowhere\.yaml": ENOENT.*\n$/],
    ["--nope", /^error: unknown option '--nope'\n/],
  ])("exits with 2 for %s", async (argument, want) => {
    const { code, stdout, stderr } = await validate([argument], "", runCli);

    expect({ code, stdout }).toEqual({ code: 2, stdout: "" });
    expect(stderr).toMatch(want);
  });

  it("lists its exit codes and flags in --help, without the server's flags", async () => {
    const { code, stdout, stderr } = await validate(["--help"], "", runCli);

    expect({ code, stderr }).toEqual({ code: 0, stderr: "" });
    expect(stdout).toContain("Exit codes: 0 every Input is admitted");
    expect(stdout).toContain("--module-memory-limit <MB>");
    expect(stdout).toContain("--sandbox-policy-file <file>");
    expect(stdout).not.toContain("SIGHUP");
    expect(stdout).not.toContain("--address");
  });

  it("prints the output that the manual shows for its example", async () => {
    const page = "docs/validate.md";
    const file = await write(
      "things.yaml",
      textOf("examples/validate/things.yaml"),
    );

    const { code, stdout } = await validate([file]);

    expect(code).toBe(1);
    expect(stdout).toMatch(patternOf(codeBlock(page, "text", "things.yaml")));
    expect(stdout.replaceAll(`${dir}/`, "")).toBe(`\
things.yaml: Composition/things pipeline[0] greet: OK (Path greeter.wasm, limits timeout 30s memory 512Mi, module not loaded: add --resolve)
  warning: module.type Path names a file under the --module-dir of each runtime, and nothing pins what is in it: use OCI or HTTP
  warning: module.path "greeter.wasm" does not exist under --module-dir on this machine: a runtime without that file refuses the step
things.yaml:20: Composition/things pipeline[1] label: refused [field-unknown]: unknown field module.pth, did you mean module.path
things.yaml:21: Composition/things pipeline[1] label: refused [limit-exceeded]: limits.memory 1Gi exceeds the runtime's --module-memory-limit of 512Mi
not checked: whether each module exists, loads and accepts its config, and what it returns (use render)
1 admitted, 1 refused with 2 errors, 2 warnings
`);
  });

  it("annotates a pull request with the workflow step from the manual", async () => {
    const shown = codeBlock("docs/validate.md", "yaml", "--output github");
    const [step] = parse(shown) as { name: string; run: string }[];
    expect(Object.keys(step ?? {})).toEqual(["name", "run"]);
    const [bin, repository] = [join(dir, "bin"), join(dir, "repository")];
    installCli(dir);
    await mkdir(join(repository, "compositions"), { recursive: true });
    await writeFile(
      join(repository, "compositions/things.yaml"),
      composition({ pth: "x" }),
    );

    const { code, stdout } = await runCommand(
      ["bash", "-e", "-c", step?.run ?? ""],
      {
        cwd: repository,
        env: {
          PATH: `${bin}:${process.env["PATH"] ?? ""}`,
          GITHUB_WORKSPACE: repository,
        },
      },
    );

    expect(code).toBe(1);
    expect(stdout).toMatch(
      /^::error file=compositions\/things\.yaml,line=2,title=Composition\/things pipeline\[0\] a::refused \[field-unknown\]: /,
    );
  });

  it("compiles modules with --resolve, and leaves no temporary files", async () => {
    const steps = ["v1", "v2", "shape", "text", "gone"].map((name) =>
      composition({ path: `${name}.wasm` }),
    );

    const { code, stdout, stderr } = await validate(
      ["-", "--resolve", "--output=json"],
      steps.join(""),
      runCli,
    );

    const lines = stdout
      .trimEnd()
      .split("\n")
      .map((line) => JSON.parse(line) as Record<string, unknown>);
    expect({ code, stderr }).toEqual({ code: 1, stderr: NO_CACHE });
    expect(lines).toMatchObject([
      { verdict: "admitted", credentials: [], env: [] },
      { verdict: "admitted" },
      { verdict: "refused", code: "module-invalid" },
      { verdict: "refused", code: "module-invalid" },
      { verdict: "refused", code: "module-not-found" },
    ]);
    expect(lines[2]?.["message"]).toMatch(/^module Path shape\.wasm /);
    expect(await readdir(join(dir, "tmp"))).toEqual([]);
  });

  it("grants what both policies permit with --resolve", async () => {
    const policy = await write(
      "p.cedar",
      'permit(principal, action == Action::"spendCredential", resource == Credential::"db");\n',
    );
    const input = composition({ path: "v1.wasm", manifestPath: "v1.yaml" }, [
      {
        name: "db",
        source: "Secret",
        secretRef: { namespace: "a", name: "b" },
      },
    ]);

    const granted = await validate(
      ["-", "--resolve", `--sandbox-policy-file=${policy}`],
      input,
    );
    const refused = await validate(["-", "--resolve"], input);

    expect(granted).toMatchObject({ code: 0, stderr: NO_CACHE });
    expect(granted.stdout).toContain("\n  credentials: db\n");
    expect(refused.stdout).toContain("refused [operator-policy-missing]");
    expect(refused.code).toBe(1);
  });

  it("validates 2,000 steps", async () => {
    const text = Array.from({ length: 2000 }, (_, i) =>
      composition({ path: `m-${i}.wasm` }),
    ).join("");

    const { code, stdout } = await validate(["-"], text);

    expect(code).toBe(0);
    expect(stdout).toMatch(/\n2000 admitted, 0 refused, 4000 warnings\n$/);
  });

  it("admits the Compositions of the examples", async () => {
    const { code, stdout, stderr } = await validate([
      join(root, "examples/go/composition.yaml"),
    ]);

    expect({ code, stderr }).toEqual({ code: 0, stderr: "" });
    expect(stdout).toMatch(/\n[1-9]\d* admitted, 0 refused, /);
  });

  it("exits with 2 when stdout is closed", async () => {
    const text = Array.from({ length: 2000 }, () =>
      composition({ path: "v1.wasm" }),
    ).join("");
    const { child, ended } = validate(["-"], text, startCli);
    child.stdout.destroy();

    const { code, stderr } = await ended;
    expect({ code, stderr }).toEqual({ code: 2, stderr: "" });
  });

  function validate(
    argv: readonly string[],
    stdin = "",
    runner = runInProcess,
  ) {
    const args = ["validate", ...argv, `--module-dir=${join(dir, "modules")}`];
    return runner(args, { env: { TMPDIR: join(dir, "tmp") }, stdin });
  }

  async function write(name: string, content: string): Promise<string> {
    const file = join(dir, name);
    await writeFile(file, content);
    return file;
  }
});

/** A YAML document with a one-step Composition that uses this Path source. */
function composition(
  module: Readonly<Record<string, string>>,
  credentials: readonly unknown[] = [],
): string {
  const input = {
    apiVersion: "wasm.fn.crossplane.io/v1",
    kind: "Input",
    module: { type: "Path", ...module },
    compositionPolicy:
      'permit(principal, action == Action::"pullModule", resource);',
  };
  const step = { step: "a", functionRef: { name: "fn" }, input, credentials };
  const object = {
    apiVersion: "apiextensions.crossplane.io/v1",
    kind: "Composition",
    metadata: { name: "things" },
    spec: { mode: "Pipeline", pipeline: [step] },
  };
  return `---\n${JSON.stringify(object)}\n`;
}
