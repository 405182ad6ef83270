/** The build lets Go's linker remove unused methods, and never removes one that reflection needs. */
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import { describe, expect, it } from "vitest";

import { goProject } from "../../support/go-project.js";
import { missingTool } from "../../support/tools.js";

const KONG = "github.com/alecthomas/kong";
const PROTOBUF = "google.golang.org/protobuf";
const BUILD = "GOFLAGS= go mod tidy && bash build";
const NOTE = "looks up methods by reflection";

const UNUSED = `package main
type linked struct{}
func (linked) Unused() { println("marker-unused") }
var value any = linked{}
func init() { if value == nil { panic(value) } }
func main() {}`;

const KONG_PROGRAM = `package main
import "${KONG}"
type Token string
type Base struct{}
func (Base) ProvideToken() (Token, error) { return "provided", nil }
type CLI struct { Base; Name string \`default:"x"\` }
${[
  "BeforeReset",
  "BeforeResolve",
  "BeforeApply",
  "Validate",
  "AfterApply",
  "AfterRun",
  "AfterAll",
]
  .map(
    (name) => `func (*CLI) ${name}() error { println("${name}"); return nil }`,
  )
  .join("\n")}
func (*CLI) Run(token Token) error { println("Run", token); return nil }
func init() { ctx := kong.Parse(&CLI{}); ctx.FatalIfErrorf(ctx.Run()) }`;

function programWith(source, requires = "") {
  const built = goProject({ "main.go": UNUSED, "use.go": source }, requires);
  const hasUnusedMethod = () =>
    readFileSync(join(built.dir, "out/greeter.wasm")).includes("marker-unused");
  return { ...built, hasUnusedMethod };
}

describe.skipIf(missingTool("go"))(
  "Go build: unused methods",
  { timeout: 600_000 },
  () => {
    it.each(["v1.14.0", "v1.16.1"])(
      "removes them with kong %s, whose hooks and providers run as they do natively",
      async (version) => {
        const { run, start, hasUnusedMethod } = programWith(
          KONG_PROGRAM,
          `require ${KONG} ${version}\n`,
        );

        expect(await run(BUILD)).not.toMatch(/reflection| -> |^# /mu);

        expect(hasUnusedMethod()).toBe(false);
        const native = await run("go run .");
        expect(native).toContain("AfterApply\nRun provided\nAfterRun");
        expect(await start()).toBe(native);
      },
    );

    it.each([
      ["a new hook", '"AfterApply"', '"AfterAll"', false],
      ["a computed name", '"AfterApply"', '"After" + "All"', true],
      [
        "a reassigned name",
        /func \(k \*Kong\) applyHook\(.*/u,
        '$& name = "AfterAll"',
        true,
      ],
      [
        "an indirect call",
        'k.applyHook(ctx, "AfterApply")',
        '[]func(*Context, string) error{k.applyHook}[0](ctx, "AfterAll")',
        true,
      ],
    ])(
      "runs the hook of an unknown kong with %s",
      async (_, from, to, keepsMethods) => {
        const { dir, run, start, hasUnusedMethod } = programWith(
          KONG_PROGRAM,
          `require ${KONG} v1.16.1\n`,
        );
        await run("go mod tidy && go mod vendor");
        const file = join(dir, "vendor", KONG, "kong.go");
        writeFileSync(file, readFileSync(file, "utf8").replace(from, to));

        const output = await run("GOFLAGS=-mod=vendor bash build");

        expect(await start()).toContain("AfterAll");
        expect(hasUnusedMethod()).toBe(keepsMethods);
        expect(output.includes(`note: ${KONG} ${NOTE}`)).toBe(keepsMethods);
      },
    );

    it("removes them with protobuf 1.36.11, which still prints a service's methods", async () => {
      const { run, start, hasUnusedMethod } = programWith(
        `package main
import (
	"fmt"
	"${PROTOBUF}/encoding/prototext"
	"${PROTOBUF}/reflect/protodesc"
	"${PROTOBUF}/types/descriptorpb"
)
func init() {
	var proto descriptorpb.FileDescriptorProto
	prototext.Unmarshal([]byte("name: 'a' message_type {name: 'M'} service {name: 'S' method {name: 'Call' input_type: 'M' output_type: 'M'}}"), &proto)
	file, _ := protodesc.NewFile(&proto, nil)
	fmt.Println(file.Services().Get(0))
}`,
        `require ${PROTOBUF} v1.36.11\n`,
      );

      expect(await run(BUILD)).not.toContain(NOTE);

      expect(hasUnusedMethod()).toBe(false);
      expect(await start()).toMatch(/Methods:\s+\[\{Name:\s+Call/u);
    });

    it("names the package that keeps them and its user, also in a cached build", async () => {
      const { run, start } = programWith(`package main
import ("os"; "text/template")
func (linked) Greeting() string { return "hello" }
func init() { template.Must(template.New("").Parse("{{.Greeting}}")).Execute(os.Stdout, value) }`);
      const note = `note: text/template (used by example.com/fn) ${NOTE}`;

      expect(await run("bash build")).toContain(note);
      expect(await run("bash build")).toContain(note);
      expect(await start()).toBe("hello");
    });

    it("prints a linker error without the list of symbols", async () => {
      const { run } = programWith(
        "package main\nvar number = 1\nfunc init() { println(number) }",
      );

      const output = await run(
        "GOFLAGS=-ldflags=-X=main.number=2 bash build",
        1,
      );

      expect(output).toContain("main.number: cannot set with -X");
      expect(output).not.toContain(" -> ");
    });
  },
);
