/** The entry point of a Go program that starts its own gRPC server, whose `main` the module does not run. */
import { readdirSync } from "node:fs";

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

function create({ imports = "", setup = "", rest = "", files }: Program) {
  return project({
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
}

async function build(program: Program) {
  const { dir, write } = create(program);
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

const REDACTS = "log.SetOutput(redactor{})\n\t";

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
      want: "grpc.UnaryHandler",
      setup: "option := grpc.UnaryInterceptor(label)",
      rest: "func label(next grpc.UnaryHandler) {}",
    },
    { want: "field region", setup: 'flag.StringVar(&f.region, "r", "eu", "")' },
    { want: "field region", setup: 'f.region["a"].name = "eu"' },
    {
      want: "tier at main.go:22",
      rest: 'var tier = flag.String("tier", "", "")\nfunc (f *Function) a() { use(*tier) }',
    },
    {
      want: "backups at main.go:22",
      rest: 'func init() { flag.BoolVar(&backups, "b", true, "") }',
    },
    {
      want: "backups at main.go:23",
      setup: "log.Fatal(root.Execute())",
      rest: "var root = &cobra.Command{Run: run}\nfunc run() { backups = true }",
    },
    {
      want: "backups at main.go:22",
      setup: "c.apply()",
      rest: "func (c *Config) apply() { backups = true }",
    },
    {
      want: "tier",
      setup: '*current() = "gold"',
      rest: "var tier string\nfunc current() *string { return &tier }\nfunc (f *Function) a() { use(current()) }",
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
      name: "logs its version",
      imports: '"example.com/fn/internal/build"',
      setup: 'log.Printf("starting %s", build.Version)',
    },
    {
      name: "exports telemetry",
      imports:
        '"go.opentelemetry.io/otel"\n\tgp "github.com/grpc-ecosystem/go-grpc-prometheus"',
      setup:
        "otel.SetTracerProvider(p)\n\tgrpc.UnaryInterceptor(gp.UnaryServerInterceptor)",
    },
    {
      name: "handles signals and its command line",
      imports:
        'ctrl "sigs.k8s.io/controller-runtime"\n\t"github.com/urfave/cli/v2"',
      setup: "run(ctrl.SetupSignalHandler(), &cli.App{})",
    },
    {
      name: "calls the methods of its command",
      setup: "kong.Parse(&CLI{}).Run()",
      rest: "func (c *CLI) Run() { c.listen() }\nfunc (c *CLI) listen() {}",
    },
    { name: "replaces the package's logger", setup: "logger = slog.New(h)" },
    {
      name: "formats logs, and mentions a secret elsewhere",
      setup:
        'dir := flag.String("tls-secret", "", "The TLS secret")\n\tuse(slog.HandlerOptions{ReplaceAttr: utc}, dir)',
      rest: "func utc(_ []string, a slog.Attr) slog.Attr { return a }",
    },
    {
      name: "logs with a logger that the module also initializes",
      setup: 'audit.Info("starting")',
      rest: 'var audit = newLogger(slog.HandlerOptions{ReplaceAttr: hide("token")})',
    },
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
      name: "registers a metric and adds a field to its logger",
      setup:
        'prometheus.MustRegister(calls)\n\tlogger := slog.With("version", version)',
      rest: 'var calls = newCounter()\nvar version = "dev"\nfunc (f *Function) a() { use(calls, version) }',
    },
    {
      name: "logs through a chained call",
      setup: 'logger.V(1).Info("proxy", "url", u.Redacted())',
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
    'func (safe) Handle(r slog.Record) {\n\tdrop(r, "token")\n}\nfunc setUpLogs() { slog.SetDefault(slog.New(safe{})) }',
    'func setUpLogs() { keys := []string{"token"}; use(slog.HandlerOptions{ReplaceAttr: hide(keys)}) }',
    'func hiding(key string) { use(slog.HandlerOptions{ReplaceAttr: hide(key)}) }\nfunc setUpLogs() { hiding("token") }',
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

  it("finds redaction in a project package, and does not accept the adapter's logger for it", async () => {
    const { printed, save } = await build({
      imports: '"example.com/fn/logs"',
      setup: "f.log = logs.New()",
      files: {
        "logs/logs.go":
          'package logs\n\nfunc New() { use(slog.HandlerOptions{ReplaceAttr: hide("token")}) }\n',
      },
    });
    const withLogger = (logger: string) =>
      printed.replace("Function{}", `Function{log: ${logger}}`);

    expect(printed).toContain("TODO: set the field log");
    expect(await save(printed)).toContain("ReplaceAttr at logs/logs.go:3");
    expect(
      await save(`${withLogger("wasmfn.Logger()")}var unused = logs.New()\n`),
    ).toContain("instead of wasmfn.Logger()");
    expect(await save(withLogger("logs.New()"))).toContain(ACCEPTED);
  });

  it("module init writes nothing until the printed module.go is saved", async () => {
    const { dir, write } = create({ setup: 'f.region = "eu"' });

    const { code, stderr } = await runModule(["init", dir]);

    expect(code).not.toBe(0);
    expect(stderr).toContain("\n\t// TODO: set the field region");
    expect(readdirSync(dir).sort()).toEqual(["fn.go", "go.mod", "main.go"]);
    write({ "module.go": /\/\/go:build[^]*\n\}\n/u.exec(stderr)?.[0] });
    expect((await runModule(["init", dir])).code).toBe(0);
    expect(readdirSync(dir)).toContain("warmup.json");
  });

  it.each([
    {
      start: `${REDACTS}RegisterFunctionRunnerServiceServer(s, f)`,
      isRefused: true,
    },
    { start: `${REDACTS}function.Serve(f)`, isRefused: true },
    { start: "function.Serve(f)", isRefused: false },
  ])(
    "checks the redaction of a project with its own ./build: $isRefused for $start",
    async ({ start, isRefused }) => {
      const { dir, write } = create({});
      await runModule(["init", dir]);
      write({
        "main.go": `package main\n\nimport "${SDK}"\n\nfunc main() {\n\t${start}\n}\n`,
      });

      const env = { PATH: dir, XDG_CACHE_HOME: project({}).dir };
      const { stderr } = await runModule(["build", dir], { env });

      expect(stderr).toContain(isRefused ? "may log secrets" : "needs bash");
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
