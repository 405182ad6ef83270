/** Probes that log or fail. */
import pino, { type Logger, type LoggerOptions } from "pino";

type Input = Record<string, string>;

const db = { user: "app", password: "example2" };
const redact = ["*.password", "list[*].password", "token"];
const topLevelLogger = pino({ redact });

const childOptions: Record<string, pino.ChildLoggerOptions<string>> = {
  none: {},
  redact: { redact },
  censor: { redact: { paths: redact, censor: (_, path) => path.at(-1) } },
  remove: { redact: { paths: redact, remove: true } },
  serializers: { serializers: { db: ({ user }) => user } },
  formatters: { formatters: { log: () => ({ hidden: true }) } },
  level: { level: "warn" },
  customLevels: { customLevels: { audit: 35 }, level: "audit" },
  msgPrefix: { msgPrefix: "db: " },
};
const rootOptions: Record<string, LoggerOptions<string>> = {
  ...childOptions,
  enabled: { enabled: false },
  base: { base: { db }, redact },
  mixin: { mixin: () => ({ mixed: db }), redact },
  limits: { depthLimit: 1, edgeLimit: 2 },
  logMethod: { hooks: { logMethod() {} } },
  streamWrite: { hooks: { streamWrite: (line) => line.replace(/2/g, "*") } },
};

function logSamples(logger: Logger<string>) {
  logger.info({ db, list: [db], token: "t" }, "fields");
  logger.info("%o %j %s", { db }, { db }, db);
  logger.child({ bound: db }).warn("bindings");
}

function collect(options: object, use: (logger: Logger<string>) => void) {
  const lines: string[] = [];
  const stream = { write: (line: string) => lines.push(line) };
  use(pino<string>({ base: null, timestamp: false, ...options }, stream));
  return lines;
}

function logWithChildren(logger: Logger<string>) {
  for (const [name, options] of Object.entries(childOptions))
    logSamples(logger.child({ name }).child({ own: db }, options));
}

function LegacyError(this: Error) {
  Error.captureStackTrace(this, LegacyError);
}
LegacyError.prototype = new Error("legacy");

const bare = (error: Error) => Object.assign(error, { stack: "" });
const topLevelStack = new Error("topLevel").stack;

/** Each error is created on the line that has its name in quotes. */
const errors: Record<string, () => unknown> = {
  plain: () => new Error("plain"),
  captured: () => Reflect.construct(LegacyError, ["captured"]),
  topLevel: () => Object.assign(new Error(), { stack: topLevelStack }),
  dom: () => new DOMException("dom"),
  subtle: () => crypto.subtle.digest("subtle", new Uint8Array()),
  json: () => new Response("json").json(),
  cause: () => bare(new Error("outer", { cause: new Error("cause") })),
  member: () => bare(new AggregateError([new Error("member")])),
  circular() {
    const error = new Error("circular");
    return Object.assign(error, { cause: error, context: { error } });
  },
};

class RequestError extends Error {
  code = "E_REQUEST";
  token = db.password;
  config = { db };
}

function failToRead() {
  throw new Error("already consumed");
}

const privateErrors: Record<string, () => Error> = {
  properties: () => new RequestError("failed", { cause: new RequestError() }),
  getters: () =>
    Object.defineProperties(new RequestError(), {
      body: { enumerable: true, get: failToRead },
      errors: { get: failToRead },
    }),
  views: () =>
    Object.assign(new Error(db.password), {
      toJSON: () => "JSON view",
      [Symbol.for("nodejs.util.inspect.custom")]: () => "console view",
    }),
};

const stdout = () => Reflect.get(process, "stdout");

export const failures = {
  pinoStdout: () => pino(stdout()).child({}, { redact }).info({ db }),
  pinoMultistream({ isBare }: Input) {
    const entry = isBare ? stdout() : { stream: stdout() };
    pino({ redact }, pino.multistream([entry])).info({ db });
  },
  async pinoReady() {
    const stream = pino.destination(1);
    await new Promise((resolve) => stream.once("ready", resolve));
    pino({ redact }, stream).info({ db });
  },
  pinoUnsetLevel: () => pino({ redact, level: undefined }).info({ db }),
  pinoEnd: () => pino.destination(1).end(),
  pinoOptions: () =>
    Object.values(rootOptions).map((options) =>
      collect(options, (logger) => {
        const circular = { db, list: [1, 2, 3], self: {} };
        circular.self = circular;
        logSamples(logger);
        if (options.depthLimit) logger.info({ circular });
      }),
    ),
  pinoChildren: () => collect({}, logWithChildren),
  loggerChildren(_input: Input, _req: unknown, logger?: Logger) {
    logWithChildren(logger as unknown as Logger<string>);
  },
  topLevelPino: () => topLevelLogger.info({ db }),
  pinoOutput({ transport, file }: Input) {
    const options = { redact, transport: Object(transport) };
    (file ? pino(pino.destination(file)) : pino(options)).info({ db });
  },
  async error({ kind, sink }: Input, _req: unknown, logger?: Logger) {
    const create = errors[kind] ?? privateErrors[kind];
    const err = await Promise.resolve(create()).catch((error) => error);
    if (sink === "throw") throw err;
    if (sink === "logger") logger?.error(err);
    if (sink === "field") logger?.error({ error: err });
    if (sink === "pino") topLevelLogger.error({ err });
    if (sink === "console") console.error(err);
    if (sink === "nested") console.log({ list: [err] });
    if (sink === "stack") console.trace("trace");
  },
  neverSettles: () => new Promise(() => {}),
  fillHeap() {
    for (let list = {}; ;) list = { list, a: 1, b: 2, c: 3, d: 4, e: 5 };
  },
  hugeBuffer: () => new ArrayBuffer(2 ** 31 - 1).byteLength,
  fillMemory: () => new Uint8Array(2 ** 28).length,
  failedFetch: ({ url }: Input) =>
    fetch(url).catch((error) => [
      String(error),
      error.cause instanceof Error,
      error.stack.includes("src/failures.ts:"),
    ]),
};
