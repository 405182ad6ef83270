/** The entry point of a Go program that starts its own gRPC server, whose `main` the module does not run. */
import { describe, expect, it } from "vitest";

import { runModule } from "../run-module.js";
import { project } from "../../../support/harness/workspace.js";

const SDK = "github.com/crossplane/function-sdk-go";
/** The tests have no toolchain, so an accepted program ends here. */
const ACCEPTED = "this needs Go";

const FUNCTION = `package main

import fnv1 "${SDK}/proto/v1"

var settings = map[string]string{}

var (
	logger  = slog.Default()
	backups bool
)

type Function struct {
	fnv1.UnimplementedFunctionRunnerServiceServer
	log    logging.Logger
	region string
}

func (f *Function) load() { f.region = "eu" }

func (f *Function) RunFunction() { logger.Info("", settings, backups) }
`;

interface Program {
  readonly imports?: string;
  readonly setup?: string;
  readonly rest?: string;
  readonly files?: Record<string, string>;
}

async function build({ imports = "", setup = "", rest = "", files }: Program) {
  const { dir, write } = project({
    "go.mod": `module example.com/fn\n\nrequire ${SDK} v0.7.1\n`,
    "fn.go": FUNCTION,
    "main.go": `package main

import (
	"log"
	"net"

	"${SDK}"
	fnv1 "${SDK}/proto/v1"
	"google.golang.org/grpc"
	${imports}
)

func main() {
	f := &Function{}
	${setup}
	listener, _ := net.Listen("tcp", ":9443")
	server := grpc.NewServer()
	fnv1.RegisterFunctionRunnerServiceServer(server, f)
	log.Fatal(server.Serve(listener))
}

${rest}
`,
    ...files,
  });
  const env = { PATH: dir, XDG_CACHE_HOME: project({}).dir };
  const again = () => runModule(["build", dir], { env });
  const { code, stderr } = await again();
  const [, printed = ""] = stderr.split(`save this as ${dir}/module.go:\n\n`);
  async function save(source: string): Promise<string> {
    write({ "module.go": source });
    return (await again()).stderr;
  }
  return { code, stderr, printed, save };
}

describe("cli/module/build/go-entry", () => {
  it.each([
    { want: "field region, which main.go:15 sets", setup: 'f.region = "eu"' },
    {
      want: "field region",
      setup: "f = create()",
      rest: 'func create() *Function { return &Function{region: "eu"} }',
    },
    { want: "f.load at main.go:15", setup: "f.load()" },
    {
      want: "backups at main.go:15",
      setup: 'flag.BoolVar(&backups, "b", true, "")',
    },
    {
      want: "settings at main.go:23",
      setup: "load()",
      rest: 'func load() {\n\tsettings["region"] = "eu"\n}',
    },
    {
      want: "config.Load",
      imports: '"example.com/fn/internal/config"',
      setup: "log.Print(config.Load())",
    },
    {
      want: "s3.AddToScheme",
      imports: 's3 "example.com/provider/apis/v1"',
      setup: "s3.AddToScheme(nil)",
    },
    {
      want: "viper.Set",
      imports: '"example.com/go-viper/v2"',
      setup: "viper.Set()",
    },
    { want: "os.Setenv", setup: 'os.Setenv("REGION", "eu")' },
    { want: "time.Local", setup: "time.Local = zone" },
    {
      want: "grpc.UnaryInterceptor",
      setup: "option := grpc.UnaryInterceptor(label)",
    },
    {
      want: "labeller",
      setup: "wrapped := labeller{f}",
      rest: "func (labeller) RunFunction() {}",
    },
    {
      want: "backups at main.go:22",
      setup: "kong.Parse(&CLI{}).Run()",
      rest: "func (c *CLI) Run() { backups = c.Backups }",
    },
  ])(
    "fails until the printed module.go is saved, if main uses $want",
    async (program) => {
      const { code, stderr, printed, save } = await build(program);

      expect(code).toBe(1);
      expect(stderr).not.toContain(ACCEPTED);
      expect(printed).toMatch(/^\/\/go:build ignore\n/u);
      expect(printed).toContain(program.want);
      expect(await save(printed)).toContain(ACCEPTED);
    },
  );

  it.each([
    { name: "serves" },
    {
      name: "creates the SDK's logger",
      setup: "f.log, _ = function.NewLogger(true)",
    },
    {
      name: "sets a logging level and format",
      imports: '"log/slog"',
      setup:
        "slog.SetDefault(slog.New(slog.NewJSONHandler(os.Stderr, &slog.HandlerOptions{Level: -4, ReplaceAttr: utc})))",
    },
    {
      name: "logs",
      setup: 'logger.Info("starting", "url", u.Redacted(), "backups", backups)',
    },
    {
      name: "reads the server's flags and certificates",
      imports: '"crypto/tls"\n\t"flag"\n\t"google.golang.org/grpc/credentials"',
      setup: "flag.Parse()\n\tcredentials.NewTLS(certificates())",
      rest: 'var dir string\nfunc init() { flag.StringVar(&dir, "dir", "", "") }\nfunc certificates() { tls.LoadX509KeyPair(dir, dir) }',
    },
    {
      name: "shares its file with the function's code",
      imports: `"${SDK}/response"`,
      rest: 'func (f *Function) compose() { f.region = "eu"; response.To(nil, 0) }',
    },
  ])("accepts a main that only $name", async (program) => {
    const { stderr } = await build(program);

    expect(stderr).toContain("note: found no call of the SDK's Serve");
    expect(stderr).toContain(ACCEPTED);
  });

  it.each([
    'func setUpLogs() { slog.SetDefault(newLogger(slog.HandlerOptions{ReplaceAttr: hide("token")})) }',
    'var options = slog.HandlerOptions{ReplaceAttr: filter}\nfunc filter() { hide("token") }\nfunc setUpLogs() { slog.SetDefault(newLogger(options)) }',
    "func setUpLogs() { log.SetOutput(redactor{os.Stderr}) }",
  ])(
    "fails until module.go repeats the log redaction of `%s`",
    async (rest) => {
      const { printed, save } = await build({ setup: "setUpLogs()", rest });

      expect(printed).toMatch(/TODO: redact logs, as \w+ at main\.go:22 does/u);
      expect(await save(printed)).toMatch(/may log secrets\n$/u);
      expect(
        await save(printed.replace("\twasmfn.Run", "\tsetUpLogs()\n$&")),
      ).toContain(ACCEPTED);
    },
  );

  it("finds setup in an unrelated module.go, and does not advise overwriting it", async () => {
    const { stderr } = await build({
      setup: "load()",
      files: {
        "module.go": "package main\n\nfunc load() { backups = true }\n",
      },
    });

    expect(stderr).toMatch(/rename \S+module\.go, .*backups at module\.go:3/su);
  });
});
