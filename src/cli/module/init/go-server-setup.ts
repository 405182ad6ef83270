/**
 * Finds what the module lacks if it does not run a `main` that starts its own gRPC server. Scans the
 * source text, so that it needs no Go toolchain.
 */
import { type GoSources, type Position, withoutLiterals } from "./go-fields.js";

interface Declaration {
  readonly kind: "func" | "method" | "var";
  readonly names: readonly string[];
  /** A method's type. */
  readonly receiver: string | undefined;
  readonly file: string;
  readonly line: number;
  readonly text: string;
  /** The text without comments and strings. */
  readonly code: string;
}

/** These packages serve, parse flags, log or have no state, so using them does not change a response. */
const SERVER_PACKAGE =
  /^(?:context|crypto|errors|flag|fmt|io|log|net|os|path|runtime|strconv|strings|sync|syscall|time|google\.golang\.org\/grpc|golang\.org\/x\/sync|go\.uber\.org\/zap|k8s\.io\/klog|github\.com\/(?:alecthomas|go-logr|pkg\/errors|prometheus|rs\/zerolog|sirupsen\/logrus|spf13\/(?:cobra|pflag)|crossplane\/function-sdk-go(?=$|\/(?:errors|logging|proto))))(?:\/|$)|\/pkg\/(?:errors|logging|log\/zap)$/u;
/** The parts of those packages that can. */
const GLOBAL_EFFECT =
  /\b(?:os\.(?:Chdir|Clearenv|Create|Mkdir|MkdirAll|Setenv|Unsetenv|WriteFile)|time\.Local(?=\s*=[^=])|http\.Default(?:Client|Transport)|net\.DefaultResolver|flag\.Set|grpc\.(?:Chain)?UnaryInterceptor)\b/u;
const LOG_CALL = /\b\w+\.(?:Debug|Error|Fatal|Info|Print|Warn)\w*\(.*/gu;
const LOG_FILTER = /\b(?:AddHook|Hook|ReplaceAttr|WrapCore)\b/u;
const SECRET_WORD = /token|secret|passw|sensitive|redact|\*\*\*/iu;
const REDACTING_NAME = /\b(?=\w*(?:redact|scrub|mask(?:er|ing)))\w+/iu;
const LOGGER_WORD = /log|handler|core|stderr|stdout/iu;

/** Blanks the methods that only calls run, so that their assignments are not taken for setup. */
export function withoutRequestCode(sources: GoSources): GoSources {
  const all = declarationsIn(sources);
  const server = serverCode(all);
  const blanked = all.filter(
    (each) => each.kind === "method" && !server.has(each),
  );
  return sources.map(([file, text]) => [
    file,
    blanked
      .filter((each) => each.file === file)
      .reduce(
        (rest, each) => rest.replace(each.text, each.text.replace(/./gu, "")),
        text,
      ),
  ]);
}

/**
 * Finds what `main` does besides serving, parsing flags and logging.
 * @param type the function's type
 */
export function droppedSetup(sources: GoSources, type: string): Position[] {
  const all = declarationsIn(sources);
  const server = serverCode(all);
  const others = all.filter((each) => !server.has(each) && !isInit(each));
  const isUsedByFunction = (name: string): boolean =>
    others.some((each) => each.kind !== "var" && mentions(each.code, name));
  const variables = all
    .filter(({ kind }) => kind === "var")
    .flatMap(({ names }) => names.filter(isUsedByFunction));
  // Such a type may wrap the function or its logger, and such a method may prepare the function.
  const methods = others.filter(({ kind }) => kind === "method");
  const types = methods.flatMap(({ receiver = type }) =>
    receiver === type ? [] : [receiver],
  );
  const calls = methods.flatMap(({ receiver, names }) =>
    receiver === type ? names : [],
  );

  const files = new Map(sources);
  const found = [...server].flatMap((declaration) => {
    const packages = setupPackages(files.get(declaration.file) ?? "");
    const patterns = [
      GLOBAL_EFFECT,
      ...packages.map((name) => usePattern(name, String.raw`\.\w+`)),
      ...types.map((name) => usePattern(name)),
      ...calls.map((name) => new RegExp(String.raw`\b\w+\.${name}\b`, "u")),
    ];
    const code = declaration.code.replace(LOG_CALL, "");
    return [
      ...patterns.flatMap((pattern) => locate(pattern, declaration)),
      ...variables.flatMap((name) =>
        locate(usePattern(name), declaration, code),
      ),
    ];
  });
  return [...new Map(found.map((setup) => [setup.name, setup])).values()];
}

/**
 * Finds log redaction that `main` sets up.
 * @param entry the entry point's source: if that sets up redaction too, none is lost
 */
export function droppedRedaction(
  sources: GoSources,
  entry: string,
): Position[] {
  const all = declarationsIn(sources);
  const inModule = [...declarationsIn([["", entry]]), ...all.filter(isInit)];
  if (redactionIn(inModule, all).length > 0) return [];
  return redactionIn([...serverCode(all)], all);
}

function redactionIn(
  roots: readonly Declaration[],
  all: readonly Declaration[],
): Position[] {
  // A log call sets up no logger, even if it redacts its own arguments.
  const setup = (each: Declaration): string => each.code.replace(LOG_CALL, "");
  const used = [
    ...withUses(
      roots,
      all,
      (user, each) => each.kind !== "method" && isNamedIn(setup(user), each),
    ),
  ];
  // A filter may also just rename or format fields.
  const hasSecrets = used.some(({ text }) => SECRET_WORD.test(text));
  return used.flatMap((each) => {
    const filters = hasSecrets ? locate(LOG_FILTER, each) : [];
    const loggerLines = setup(each).replace(/.+/gu, (line) =>
      LOGGER_WORD.test(line) ? line : "",
    );
    return filters.length > 0
      ? filters
      : locate(REDACTING_NAME, each, loggerLines);
  });
}

/** `main`, a command's `Run`, the code that registers the function, and the functions that they use. */
function serverCode(all: readonly Declaration[]): Set<Declaration> {
  const roots = all.filter(
    ({ code, kind, names }) =>
      names.includes(kind === "method" ? "Run" : "main") ||
      code.includes("RegisterFunctionRunnerServiceServer"),
  );
  return withUses(
    roots,
    all,
    (user, each) => each.kind === "func" && isNamedIn(user.code, each),
  );
}

/** The roots, and the declarations that they use directly or indirectly. */
function withUses(
  roots: readonly Declaration[],
  all: readonly Declaration[],
  uses: (user: Declaration, other: Declaration) => boolean,
): Set<Declaration> {
  const reached = new Set(roots);
  // Iterating over a Set also visits the declarations that are added during the loop.
  for (const user of reached)
    for (const other of all)
      if (!reached.has(other) && uses(user, other)) reached.add(other);
  return reached;
}

function isNamedIn(code: string, declaration: Declaration): boolean {
  return (
    !isInit(declaration) &&
    declaration.names.some((name) => mentions(code, name))
  );
}

function isInit({ kind, names }: Declaration): boolean {
  return kind === "func" && names.includes("init");
}

/** The names of a file's imports, except those that a plain server uses. */
function setupPackages(text: string): string[] {
  const header = text.split(/^(?:func|type|var|const)\b/mu, 1)[0] ?? "";
  const imports = /(?:\b(?!import\b)(?<alias>\w+)[ \t]+)?"(?<path>[^"\s]+)"/gu;
  return [...header.matchAll(imports)].flatMap(({ groups }) => {
    const { alias, path = "" } = groups ?? {};
    if (SERVER_PACKAGE.test(path)) return [];
    // The package is named after part of its path, as in go-redis/v9, yaml.v3 or core/v1.
    const directory = /[^/]+(?:\/v\d+)?$/u.exec(path)?.[0] ?? "";
    return alias ?? directory.match(/\w+/gu) ?? [];
  });
}

function declarationsIn(sources: GoSources): Declaration[] {
  return sources.flatMap(([file, source]) => {
    let start = 0;
    let nextLine = 1;
    const parts = withoutLiterals(source).split(
      /^(?=(?:func|type|var|const)\b)/mu,
    );
    return parts.flatMap((code): Declaration[] => {
      const text = source.slice(start, start + code.length);
      const position = { file, line: nextLine, text, code };
      start += code.length;
      nextLine += code.split("\n").length - 1;
      const { name, receiver } =
        /^func\s*(?:\((?:\w+\s+)?\*?(?<receiver>\w+)[^)]*\)\s*)?(?<name>\w+)/u.exec(
          code,
        )?.groups ?? {};
      if (name !== undefined) {
        const kind = receiver === undefined ? "func" : "method";
        return [{ ...position, kind, names: [name], receiver }];
      }
      if (!code.startsWith("var")) return [];
      const lists = code.match(/(?<=^(?:var |\t))\w+(?:, \w+)*/gmu) ?? [];
      const names = lists.flatMap((list) => list.split(", "));
      return [
        {
          ...position,
          kind: "var",
          names: names.filter((each) => each !== "_"),
          receiver,
        },
      ];
    });
  });
}

/** Matches an identifier, but not a field or a method of that name. */
function usePattern(name: string, suffix = ""): RegExp {
  return new RegExp(String.raw`(?<![\w.])${name}\b${suffix}`, "u");
}

function mentions(code: string, name: string): boolean {
  return usePattern(name).test(code);
}

/** @param code the declaration's code, or a copy with the same lines */
function locate(
  pattern: RegExp,
  { file, line, code: whole }: Declaration,
  code = whole,
): Position[] {
  const match = pattern.exec(code);
  if (match === null) return [];
  const lines = code.slice(0, match.index).split("\n").length - 1;
  return [{ name: match[0], file, line: line + lines }];
}
