/** The entry point of a Go program that starts its own gRPC server, whose `main` the module does not run. */
import { readdirSync } from "node:fs";

import { describe, expect, it } from "vitest";

import { runModule } from "../run-module.js";
import { project } from "../../../support/harness/workspace.js";

const SDK = "github.com/crossplane/function-sdk-go";
/** The tests have no toolchain, so an accepted program ends here. */
const ACCEPTED = "this needs Go";

const FUNCTION = `package main

type Function struct {
	fnv1.UnimplementedFunctionRunnerServiceServer
	log logging.Logger
}
`;
const REGISTER = "fnv1.RegisterFunctionRunnerServiceServer(server, f)";

/** The body starts at line 6. */
const main = (body: string, imported = SDK) =>
  `package main\n\nimport "${imported}"\n\nfunc main() {\n\t${body}\n}\n\nfunc other() { unlisted() }\n`;

function create(files: Record<string, string>) {
  const { dir, write } = project({
    "go.mod": `module example.com/fn\n\nrequire ${SDK} v0.7.1\n`,
    "fn.go": FUNCTION,
    ...files,
  });
  const env = { PATH: dir, XDG_CACHE_HOME: project({}).dir };
  const run = (command: string) => runModule([command, dir], { env });
  return { dir, write, run };
}

const printedFile = (stderr: string) =>
  /^\/\/go:build[^]*\n\}\n/mu.exec(stderr)?.[0] ?? "";

const LAYOUTS = [
  {
    name: "the root",
    files: { "main.go": main(REGISTER) },
    entry: "module.go",
    want: "wasmfn.Run(&Function{log: wasmfn.Logger()}",
  },
  {
    name: "a main package below the root",
    files: {
      "fn.go": "package fn\n",
      "cmd/fn/fn.go": FUNCTION,
      "cmd/fn/main.go": main(REGISTER),
    },
    entry: "cmd/fn/module.go",
    want: "wasmfn.Run(&Function{log: wasmfn.Logger()}",
  },
  {
    name: "an imported package",
    files: {
      "fn.go": FUNCTION.replace("main", "fn") + `func Run() { ${REGISTER} }\n`,
      "cmd/fn/main.go": main("fn.Run()", "example.com/fn"),
    },
    entry: "cmd/fn/module.go",
    want: "wasmfn.Run(nil /* TODO: create the function */",
  },
];

describe("cli/module/build/go-entry", () => {
  it.each([
    { name: "a wrapper", line: "f = labelled(f)" },
    { name: "a setting", line: 'f.region = "eu"' },
    { name: "a registration", line: "s3.AddToScheme(scheme)" },
    { name: "a variable", line: 'os.Setenv("REGION", "eu")' },
    { name: "log redaction", line: "log.SetOutput(redactor{})" },
    { name: "a log line", line: "log.Print(config.Load())" },
    { name: "a brace in a string", line: 'use("}") /* } */' },
    { name: "an unclosed call", line: "use(" },
    {
      name: "control characters",
      line: 'use("\u001B\r\uFEFF")',
      want: String.raw`use("\u{1b}\u{d}\u{feff}")`,
    },
  ])("lists $name in the error and the file", async ({ line, want = line }) => {
    const { run } = create({ "main.go": main(`${line}\n\t${REGISTER}`) });

    const { code, stderr } = await run("build");

    expect(code).toBe(1);
    expect(stderr).toContain(`\n  main.go:6: ${want}\n  main.go:7: fnv1.`);
    expect(printedFile(stderr)).toContain(`\n\t// main.go:6: ${want}\n`);
  });

  it("lists only the code of main, also with CRLF line endings", async () => {
    const body = `// Serve.\n\n\tif ok {\n\t\t${REGISTER}\n\t}`;
    const { dir, run } = create({
      "main.go": main(body).replaceAll("\n", "\r\n"),
      "gen.go": `//go:build ignore\n\n${main("generate()")}`,
    });

    expect((await run("build")).stderr)
      .toContain(`the module does not run the gRPC server, and main starts its own instead of calling the SDK's Serve:
  main.go:5: func main() {
  main.go:8: if ok {
  main.go:9: ${REGISTER}
Repeat in module.go what the function needs of these lines, and of the code that they call. That includes any log redaction, because nothing compares a saved file with the server. Save this as ${dir}/module.go:
`);
  });

  it.each(LAYOUTS)(
    "stops until the printed file is saved, for a server in $name",
    async ({ files, entry, want }) => {
      const { dir, run, write } = create(files);

      const { code, stderr } = await run("build");

      expect(code).toBe(1);
      expect(stderr).toContain(`as ${dir}/${entry}:\n\n//go:build ignore\n`);
      expect(stderr).toContain(want);
      write({ [entry]: printedFile(stderr) });
      expect((await run("build")).stderr).toContain(ACCEPTED);
    },
  );

  it.each(LAYOUTS)(
    "module init writes nothing until the printed file is saved, for a server in $name",
    async ({ files, entry, want }) => {
      const { dir, run, write } = create(files);
      const before = readdirSync(dir, { recursive: true });

      const { code, stderr } = await run("init");

      expect(code).toBe(2);
      expect(stderr).toContain(`as ${dir}/${entry}:\n\n//go:build wasip1\n`);
      expect(stderr).toContain(want);
      expect(readdirSync(dir, { recursive: true })).toEqual(before);
      write({ [entry]: printedFile(stderr) });
      expect(await run("init")).toMatchObject({
        code: 0,
        stderr: expect.not.stringContaining("warning"),
      });
      expect((await run("build")).stderr).toContain("needs bash");
    },
  );

  it("needs no saved file if main calls Serve, whatever else it does", async () => {
    const { run } = create({
      "main.go": main("log.SetOutput(redactor{})\n\tfunction.Serve(wrap(f))"),
    });

    expect((await run("build")).stderr).toContain(ACCEPTED);
  });

  it("does not take an unrelated module.go for an entry point, or advise overwriting it", async () => {
    const { run } = create({
      "main.go": main(REGISTER),
      "module.go": "package main\n",
    });

    for (const command of ["build", "init"])
      expect((await run(command)).stderr).toContain("Rename the existing");
  });
});
