import { describe, expect, it } from "vitest";

import { project } from "../../support/harness/workspace.js";
import { templateDir } from "../../support/templates.js";
import { missingTool } from "../../support/tools.js";

const ENTRY = "from function.fn import Runner\nrunner = Runner()\n";
const INFERRED =
  "# Inferred by function-wasm. Delete this line once the file repeats the server's setup.\n";
const FILES = {
  "function/fn.py": `from function import config
class Runner:
    def __init__(self, log=None, backups=False, *, debug=False, ttl=TTL):
        config.warm_cache()
    def RunFunction(self):
        return config.SETTINGS, config.TIER, config.LOG_BUCKET, os.getenv("MODE")
    def enable(self):
        self.backups = True`,
  "function/config.py": `SETTINGS = {}
def load(log=None): SETTINGS.update(read())
def load_tier():
    global TIER
    TIER = "gold"
def warm_cache(): SETTINGS["cache"] = 1
def banner(): print("starting")
def parse():
    parser = Parser()
    parser.add_argument("--address")
    return parser.parse_args()
def load_server_config(): SETTINGS.update(read())
def add_flags(parser): parser.add_argument("--address")
def fill(target): target["a"] = 1
def start_telemetry(): trace.set_tracer_provider(Provider())
def prepared():
    runner = Runner()
    runner.backups = True
    return runner
class Settings: level = 20; vault_token = ""
BUILD_INFO = Gauge()
def create(): return Runner(backups=True)
def prepare_process(): signal.signal(15, stop); structlog.configure(processors=[])`,
  "function/logs.py": `class Clean(logging.Filter):
    def filter(self, record): record.msg = record.msg.replace("hunter2", "")
class Json(logging.Formatter):
    """Prints no token of colour."""
    def format(self, record): return dumps(now().replace("+00:00", "Z"))
def drop(_, __, event): event.pop("token")
def add_service(_, __, event): event["service"] = "function-external-secrets"
def patch(entry): entry["message"] = entry["message"].replace("hunter2", "***")
def install(each): handler.addFilter(each)
class Short(logging.Formatter):
    def format(self, record): return record.name.replace("function.", "")
class Other(logging.Filter):
    def filter(self, record): record.args = ()
def setup():
    clean = Clean()
    handler.addFilter(clean)
class Colour(logging.Formatter):
    def format(self, record):
        for key in UNUSED: record.__dict__.pop(key)
        record.msg = RED + record.msg
class Safe(logging.Formatter):
    def format(self, record): record.msg = without_tokens(record.msg)`,
  "function/plugin.py": `from function import config
config.SETTINGS["backups"] = True`,
  "check.py": `from pathlib import Path
from wasmfn.builder import errors, server_code, server_losses
entry = Path("module.py") if Path("module.py").exists() else Path("inferred.txt")
try:
    server_losses.refuse(server_code.find([]), entry)
except errors.BuildError as error:
    print(error)`,
  "inferred.txt": ENTRY,
};

/** Returns the build's error for a server that runs this statement in line 4. */
async function failure(statement: string, files: Record<string, string> = {}) {
  const main = `from function import config, fn, logs, tracing
from function.fn import Runner as Aliased
def main():
    ${statement}
    serve(runner)
def helper(): config.SETTINGS["a"] = 1
main()`;
  const { run } = project(
    { ...FILES, "function/main.py": main, ...files },
    { PYTHONPATH: templateDir("python") },
  );
  return await run("python3 -B check.py");
}

describe.skipIf(missingTool("python3"))(
  "Python build: the server's setup",
  () => {
    it.each([
      ['fn.Runner(backups="hunter2")', "main.py:4"],
      ["Aliased(None, True)", "main.py:4"],
      ["fn.Runner(**options)", "main.py:4"],
      ["fn.Runner.from_env()", "main.py:4"],
      ["class Own(fn.Runner): ...", "main.py:4"],
      ["config.create()", "config.py:22"],
      ["config.load(log=log)", "main.py:4"],
      ["tier = config.load_tier()", "main.py:4"],
      ["config.SETTINGS.update(backups=True)", "main.py:4"],
      ["runner = fn.Runner(); runner.backups = True", "main.py:4"],
      ["runner = fn.Runner(); runner.enable()", "main.py:4"],
      ['os.environ["MODE"] = "strict"', "main.py:4"],
      ["import function.config as c; c.load()", "main.py:4"],
      ["helper()", "main.py:6"],
      ["fn.Runner(access_logging=True)", "main.py:4"],
      ["fn.Runner(otel_sidecar=True)", "main.py:4"],
      ["fn.Runner(ttl=fn.LONG_TTL)", "main.py:4"],
      ["config.load_server_config()", "main.py:4"],
      ['config.LOG_BUCKET = "audit"', "main.py:4"],
      ["config.fill(config.SETTINGS)", "main.py:4"],
      ["from function.config import load as init; init()", "main.py:4"],
      ["runner = config.prepared()", "main.py:4"],
      ["runner: fn.Runner = fn.Runner(); runner.backups = True", "main.py:4"],
      ["load_dotenv()", "main.py:4"],
      ['os.environ.setdefault("AWS_REGION", "hunter2")', "main.py:4"],
      ['os.environ.update(REGION="eu")', "main.py:4"],
      ["from function import plugin", "plugin.py:2"],
    ])(
      "fails for `%s` until the printed file is saved",
      async (statement, location) => {
        const [message, printed = ""] = (await failure(statement)).split(
          /save it as \S+module\.py:\n/u,
        );

        expect(message).toMatch(`function/${location}: the gRPC server`);
        expect(message).not.toContain("hunter2");
        expect(printed).toContain(ENTRY);
        expect(await failure(statement, { "module.py": printed })).toBe("");
      },
    );

    it("checks a generated module.py until its first line is deleted", async () => {
      const generated = { "module.py": INFERRED + ENTRY };
      const statement = "fn.Runner(backups=True)";

      expect(await failure(statement, generated)).toMatch(
        /^function\/main\.py:4: .*\n\S+module\.py is checked as an inferred entry point\..* delete its line/u,
      );
      expect(await failure(statement, { "module.py": ENTRY })).toBe("");
      expect(await failure("fn.Runner()", generated)).toBe("");
    });

    it.each([
      "handler.addFilter(logs.Clean())",
      "chain = []; chain.append(logs.drop); structlog.configure(processors=chain)",
      "chain += [logs.drop]; structlog.configure(chain)",
      "for each in [logs.Clean()]: handler.addFilter(each)",
      "logs.install(logs.Clean())",
      "handler.setFormatter(logs.Safe())",
      "logger.configure(patcher=logs.patch)",
      'dictConfig({"filters": {"a": {"()": "function.logs.Clean"}}})',
      'structlog.configure(processors=[lambda _, __, e: e.pop("token")])',
      "logs.setup()",
      "structlog.configure(processors=[logs.drop])",
      "handler.setFormatter(library.RedactingFormatter())",
      'dictConfig({"filters": {"a": {"()": logs.Clean}}})',
      "fn.Runner(MaskingAdapter(get_logger()))",
    ])("fails for `%s` until module.py repeats it", async (statement) => {
      const imports = `${ENTRY}from function import logs\n`;

      for (const files of [{}, { "module.py": imports }])
        expect(await failure(statement, files)).toMatch(
          /^function\/\w+\.py:\d+: .* redacts its log/u,
        );
      const repeated = imports + statement.replaceAll("; ", "\n");
      expect(await failure(statement, { "module.py": repeated })).toBe("");
    });

    it.each([
      "structlog.configure(processors=[logs.drop])",
      "handler.addFilter(logs.Other())",
    ])("fails if module.py repeats everything but `%s`", async (statement) => {
      const module = `${ENTRY}from function import config, logs
logs.setup()
structlog.configure(wrapper_class=filtering(config.Settings.level))`;

      expect(
        await failure(`logs.setup(); ${statement}`, { "module.py": module }),
      ).toMatch(/^function\/logs\.py:\d+: .*\n$/u);
    });

    it("accepts another redacting filter that module.py defines", async () => {
      const module = `${ENTRY}def hide(record): record.msg = ""\nhandler.addFilter(hide)`;

      expect(await failure("logs.setup()", { "module.py": module })).toBe("");
    });

    it.each([
      "fn.Runner(logging.get_logger(), debug=args.debug)",
      "fn.Runner(backups=False)",
      'logging.basicConfig(level=10); getLogger("secrets").addHandler(StreamHandler())',
      "handler.setFormatter(logs.Json())",
      "structlog.configure(processors=[logs.add_service, JSONRenderer()])",
      "config.banner(); args = config.parse(); tracing.start()",
      "config.warm_cache()",
      "logging.basicConfig(level=config.Settings.level, handlers=[StreamHandler()])",
      "structlog.configure(wrapper_class=filtering(config.Settings.level))",
      'dictConfig({"loggers": {"botocore.credentials": {"level": "WARNING"}}})',
      "handler.setFormatter(logs.Short())",
      "handler.setFormatter(logs.Colour())",
      "config.BUILD_INFO.set(1)",
      "fn.Runner(ttl=fn.TTL)",
      "config.add_flags(parser)",
      "config.add_FunctionRunnerServiceServicer_to_server(fn.Runner(), server)",
      "config.start_telemetry()",
      'from function.config import BUILD_INFO; BUILD_INFO.labels("1").set(1)',
      "config.prepare_process()",
      'os.environ["GRPC_VERBOSITY"] = "none"',
    ])("accepts `%s`", async (statement) => {
      expect(await failure(statement)).toBe("");
    });

    it.each([
      ["action='store_true'", "", /^warning: .* defaults.*\n$/u],
      ["is_flag=True", "", /^warning: .* defaults.*\n$/u],
      ["is_flag=True", 'CMD ["--backups"]', /save it as/u],
      ["is_flag=True, envvar='BACKUPS'", "", /save it as/u],
      ["default=True", "", /save it as/u],
    ])(
      "for a flag with %s and the Dockerfile `%s`, prints %s",
      async (options, Dockerfile, want) => {
        const statement = `option("--backups", ${options}); fn.Runner(backups=args.backups)`;

        expect(await failure(statement, { Dockerfile })).toMatch(want);
      },
    );

    it("accepts redaction that the function's imports set up, and a development server", async () => {
      const files = {
        "function/__init__.py": "from function import logs\nlogs.setup()",
        "scripts/dev.py": "serve(Runner(backups=True))",
      };

      expect(await failure("logs.setup()", files)).toBe("");
    });
  },
);
