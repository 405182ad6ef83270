/**
 * Finds what the module lacks if it does not run a `main` that starts its own gRPC server. Scans the
 * source text, so that it needs no Go toolchain.
 */
import {
  declarationsIn,
  functionTypes,
  isInit,
  isServerRoot,
  locate,
  LOG_CALL,
  serverCode,
  usePattern,
  withUses,
} from "./go-declarations.js";
import type { GoSources, Position } from "./go-fields.js";

/** These packages serve, parse flags, log, export telemetry or have no state, so using them does not change a response. */
const SERVER_PACKAGE =
  /^(?:context|crypto|errors|flag|fmt|io|log|net|os|path|runtime|strconv|strings|sync|syscall|time|google\.golang\.org\/grpc|golang\.org\/x\/sync|go\.opentelemetry\.io|go\.uber\.org\/zap|sigs\.k8s\.io\/controller-runtime$|k8s\.io\/klog|github\.com\/(?:alecthomas|go-logr|grpc-ecosystem|pkg\/errors|prometheus|rs\/zerolog|sirupsen\/logrus|spf13\/(?:cobra|pflag)|urfave|crossplane\/function-sdk-go(?=$|\/(?:errors|logging|proto))))(?:\/|$)|\/pkg\/(?:errors|logging|log\/zap)$|\/(?:signals|version)$/u;
/** The parts of those packages that can. `UnaryHandler` marks an interceptor of the project's own. */
const GLOBAL_EFFECT =
  /\b(?:os\.(?:Chdir|Clearenv|Create|Mkdir|MkdirAll|Setenv|Unsetenv|WriteFile)|time\.Local(?=\s*=[^=])|http\.Default(?:Client|Transport)|net\.DefaultResolver|flag\.Set|grpc\.UnaryHandler)\b/u;
/** Registers a metric or adds fields to a logger, which leaves the arguments unchanged. */
const TELEMETRY_CALL =
  /\b(?:prometheus\.(?:Must)?Register|(?:s?log|\w*[lL]ogger)\.With(?:Values)?)\((?:[^()]|\([^()]*\))*\)/gu;
const LOGGER_NAME = /^(?:log|\w*logger)$/iu;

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
  const others = all.filter(
    (each) =>
      (each.kind === "func" || each.kind === "method") &&
      !server.has(each) &&
      !isInit(each),
  );
  // The function's code includes the helpers that it shares with the server.
  const functionCode = withUses(
    others,
    all.filter((each) => !isServerRoot(each)),
  );
  const variables = [...functionCode]
    .flatMap(({ kind, names }) => (kind === "var" ? names : []))
    .filter((name) => !LOGGER_NAME.test(name));
  const wrappers = functionTypes(all).filter((name) => name !== type);
  // Such a method may prepare the function.
  const methods = others.flatMap(({ receiver, names }) =>
    receiver === type ? names : [],
  );

  const files = new Map(sources);
  const found = [...server].flatMap((declaration) => {
    const packages = setupPackages(files.get(declaration.file) ?? "");
    // Logging a value changes nothing, but a call in the arguments of a log call may.
    const calls = [
      GLOBAL_EFFECT,
      ...packages.map((name) => memberPattern(name, String.raw`(?=\()`)),
      ...wrappers.map((name) => usePattern(name)),
      ...methods.map((name) => usePattern(name, true)),
    ];
    const values = [
      ...packages.map((name) => memberPattern(name)),
      ...variables.map((name) => usePattern(name)),
    ];
    const code = declaration.code
      .replace(TELEMETRY_CALL, (call) => call.replace(/./gu, ""))
      .replace(LOG_CALL, "");
    return [
      ...calls.flatMap((pattern) => locate(pattern, declaration)),
      ...values.flatMap((pattern) => locate(pattern, declaration, code)),
    ];
  });
  // Only main parses a flag, wherever it is defined.
  const flags = variables.flatMap((name) => {
    const pattern = new RegExp(
      String.raw`\b${name}(?= += p?flag\.)|(?<=VarP?\(&)${name}\b`,
      "u",
    );
    return all.flatMap((each) => locate(pattern, each));
  });
  const byName = [...found, ...flags].map((each) => [each.name, each] as const);
  return [...new Map(byName).values()];
}

function memberPattern(packageName: string, suffix = ""): RegExp {
  return new RegExp(String.raw`(?<![\w.])${packageName}\.\w+${suffix}`, "u");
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
