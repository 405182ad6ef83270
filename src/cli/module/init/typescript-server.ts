/**
 * Recognizes a plain gRPC server: one that does no more than the TypeScript SDK's template.
 *
 * The allowlist is a grammar, because `module init` runs before any TypeScript parser is
 * installed. Code that does not match it, including invalid code, is not plain.
 */

export const SDK = "@crossplane-org/function-sdk-typescript";

/**
 * The forms of each rule, of which the first that matches applies. In a form:
 * - `<rule>` matches a rule, or a name that has this role;
 * - `=role` declares a name with that role;
 * - `a|b` matches either token, and `&a` matches a token without consuming it;
 * - `<rule>?` is optional, `<rule>*` repeats, and `<rule>,` is a comma-separated list.
 *
 * INVARIANT: a `value` is only data. It is never the function, a logger or a server, so no form can
 * pass those to other code, or give the function a setting.
 */
const GRAMMAR: Readonly<Record<string, readonly string[]>> = {
  statement: [
    "<block>",
    "<async>? function =helper <parameters> <annotation>? <block>",
    "if ( <value> ) <statement> <else>?",
    "try <block> catch <parameters>? <block>",
    "<import> <end>",
    "type <word> = <type> <end>",
    "interface <word> <type>",
    "const|let <binding> <annotation>? = <value> <end>",
    "const|let =handler <annotation>? = <handler> <end>",
    "const|let =runner <annotation>? = <runner> <end>",
    "const|let =server <annotation>? = <server> <end>",
    "const|let =logger <annotation>? = <logger> <end>",
    "const|let =program <annotation>? = <command> <end>",
    "const|let =helper = <callback> <end>",
    "return|throw <value>? <end>",
    "await|void <action> <end>",
    "<action> <end>",
  ],
  else: ["else <statement>"],
  async: ["async"],
  action: [
    "<startServer> ( <server> , <value> , <logger> <comma>? )",
    "<server> . tryShutdown|forceShutdown ( <callback>? )",
    "<logger> . trace|debug|info|warn|error|fatal <arguments>",
    "<logger> . level = <value>",
    "<console> . debug|log|info|warn|error <arguments>",
    "<process> . on|once ( <string> , <callback> <comma>? )",
    "<process> . exit <arguments>",
    "<process> . exitCode = <value>",
    "<helper> <arguments> . catch ( <callback> )",
    "<value>",
    "<server>",
    "<command>",
  ],

  handler: ["new <handlerClass> ( )", "<fromCompose> ( <handler> )"],
  runner: ["new <FunctionRunner> ( <handler> <loggerArgument>? <comma>? )"],
  server: [
    "<newGrpcServer> ( <runner> <loggerArgument>? <comma>? )",
    "<serve> ( <handler> <serveOptions>? <comma>? )",
  ],
  serveOptions: [", { <serveOption>, }"],
  serveOption: [
    "name|argv|serverOptions : <value>",
    "logger : <logger>",
    "&name|argv|serverOptions <data>",
    "&logger <logger>",
  ],
  logger: ["<pino> ( )", "<pino> ( { <loggerOption>, } )"],
  loggerArgument: [", <logger>"],
  loggerOption: [
    "level : <value>",
    "&level <data>",
    "formatters : { level : <callback> <comma>? }",
  ],
  command: ["new <Command> <arguments> <flag>*", "<program> <flag>*"],
  flag: [". name|description|version|option|parse <arguments>"],

  callback: [
    "<async>? <parameters> <annotation>? => <callbackBody>",
    "=data => <callbackBody>",
    "<helper>",
    "<console> . error",
  ],
  callbackBody: ["<block>", "<action>"],
  parameters: ["( <parameter>, )"],
  parameter: ["<binding> <annotation>?"],
  binding: ["=data", "{ <binding>, }"],

  value: ["<operand> <operation>*"],
  operand: [
    "!|-|typeof <operand>",
    "<string>",
    "<literal>",
    "<command> . opts <typeArguments>? ( )",
    "<process> . argv|env",
    "<helper> <arguments>",
    "<conversion> <arguments>",
    "<parseArgs> <arguments>",
    "( <value> )",
    "[ <value>, ]",
    "{ <property>, }",
    "<data>",
  ],
  operation: [
    ".|?. toUpperCase|slice <arguments>",
    ".|?. <word>",
    "[ <value> ]",
    "? <value> : <value>",
    "<operator> <operand>",
    "as|satisfies <type>",
  ],
  property: [
    "<word> : <value>",
    "<string> : <value>",
    "... <value>",
    "<value>",
  ],
  arguments: ["( <value>, )"],
  comma: [","],

  annotation: [": <type>", "? : <type>"],
  type: ["<word> <typeSuffix>*", "<string> <typeSuffix>*", "{ <field>* }"],
  typeSuffix: ["<typeArguments>", ". <word>", "[ ]", "<union> <type>"],
  typeArguments: ["< <type>, >"],
  field: ["<word> <annotation>", ";|,"],
};

/** The rules that match one token. */
const TERMINALS: Readonly<Record<string, RegExp>> = {
  word: /^[a-z_$][\w$]*$/iu,
  // A template may only insert names and their properties.
  string: /^(?:["'].|`(?:[^$]|\$(?!\{)|\$\{[\w.?]+\})*`$)/u,
  literal: /^(?:\d+|true|false|null|undefined)$/u,
  operator: /^(?:[=!]==|&&|\|\||\?\?|\+|instanceof)$/u,
  union: /^\|$/u,
};

/** The roles of global names. */
const GLOBALS = {
  console: "console",
  process: "process",
  Boolean: "conversion",
  Number: "conversion",
  String: "conversion",
  Error: "data",
};

/** The packages that a plain server may import, with the roles of their exports. */
const PACKAGES: Readonly<Record<string, Roles>> = {
  [SDK]: {
    serve: "serve",
    startServer: "startServer",
    newGrpcServer: "newGrpcServer",
    FunctionRunner: "FunctionRunner",
    fromCompose: "fromCompose",
    parseArgs: "parseArgs",
    DEFAULT_ADDRESS: "data",
    DEFAULT_TLS_SERVER_CERTS_DIR: "data",
  },
  commander: { Command: "Command", program: "program" },
  pino: { pino: "pino", default: "pino" },
  "node:process": { default: "process" },
  "node:util": { parseArgs: "parseArgs" },
};

/** The role of a constant whose declaration is listed. Its plain uses need not be listed too. */
const LISTED = "listed";
const CONSTANT_ROLE = /^(?:handler|runner|server|logger|data)$/u;

/** No form has `/`, so a file is not plain if a regular expression confuses this pattern. */
const TOKEN =
  /(?<comment>^#!.*|\/\/.*|\/\*[^]*?\*\/)|"(?:\\[^]|[^"\\\r\n])*"|'(?:\\[^]|[^'\\\r\n])*'|`(?:\\[^]|[^`\\])*`|[\w$]+|\.{3}|[=!]==|=>|\?[.?]|&&|\|\||\+\+|--|\S/gu;
const LINE_BREAK = /\r\n|[\n\r\u2028\u2029]/u;
const IMPORT =
  /^import (?<isType>type (?!from |,))?(?:(?<main>[\w$]+) (?:, )?)?(?:\{ (?<named>[\w$, ]*)\} )?from ["'](?<source>.*)["']$/u;

type Roles = Readonly<Record<string, string>>;

interface Token {
  readonly text: string;
  readonly line: number;
  readonly lastLine: number;
}

/** The function, as the module's entry point imports it. */
export interface ServedFunction {
  /** The name of its export, or `default`. */
  readonly exported: string;
  readonly isClass: boolean;
  /** Whether an import in the server's file refers to the function's file. */
  readonly isSource: (specifier: string) => boolean;
}

/** A position in a file. It is immutable, so that a form that fails leaves no trace. */
interface State {
  readonly tokens: readonly Token[];
  readonly served: ServedFunction;
  readonly at: number;
  readonly roles: ReadonlyMap<string, string>;
  /** The tokens of the statements so far that are not plain. */
  readonly listed: readonly Token[];
}

/** Returns the lines of each statement that is not plain, in order. */
export function linesBeyondServing(
  code: string,
  served: ServedFunction,
): { line: number; text: string }[] {
  const tokens = tokenize(code);
  const roles = new Map(Object.entries(GLOBALS));
  let state: State = { tokens, served, at: 0, roles, listed: [] };
  while (state.at < tokens.length) state = nextStatement(state);
  return code
    .split(LINE_BREAK)
    .map((text, index) => ({ line: index + 1, text: text.trim() }))
    .filter(({ line }) =>
      state.listed.some((each) => each.line <= line && line <= each.lastLine),
    );
}

function tokenize(code: string): Token[] {
  const tokens: Token[] = [];
  const breaksIn = (text: string): number => text.split(LINE_BREAK).length - 1;
  let line = 1;
  let previous = 0;
  for (const { 0: text, index, groups } of code.matchAll(TOKEN)) {
    line += breaksIn(code.slice(previous, index));
    previous = index;
    if (groups?.["comment"] === undefined)
      tokens.push({ text, line, lastLine: line + breaksIn(text) });
  }
  return tokens;
}

/** Consumes a statement, and lists it unless it is plain. */
function nextStatement(state: State): State {
  const plain = matchRule("statement", state) ?? matchItem(";", state);
  if (plain !== null) return plain;
  const skipped = statementAt(state);
  const [keyword, name] = skipped;
  const roles = new Map(state.roles);
  if (keyword?.text === "const" && name) roles.set(name.text, LISTED);
  const listed = [...state.listed, ...skipped];
  return { ...state, at: state.at + skipped.length, roles, listed };
}

/** Returns the tokens up to the likely end of the statement, and at least one. */
function statementAt({ tokens, at }: State): Token[] {
  let depth = 0;
  let end = at;
  do {
    const text = tokens[end++]?.text ?? "";
    if (/^[([{]$/u.test(text)) depth++;
    if (/^[)\]}]$/u.test(text)) depth--;
    if (depth <= 0 && (text === ";" || isAtEnd(tokens, end))) break;
  } while (end < tokens.length);
  return tokens.slice(at, end);
}

/** Whether a statement can end before this token without a semicolon. */
function isAtEnd(tokens: readonly Token[], at: number): boolean {
  const [last, next] = [tokens[at - 1], tokens[at]];
  if (last === undefined || next === undefined || next.text === "}")
    return true;
  return (
    next.line > last.lastLine &&
    /[\w$"'`)\]}]$|\+\+|--/u.test(last.text) &&
    /^[\w$]/u.test(next.text)
  );
}

function matchRule(rule: string, state: State): State | null {
  if (rule === "block") return matchBlock(state);
  if (rule === "import") return matchImport(state);
  if (rule === "end")
    return (
      matchItem(";", state) ?? (isAtEnd(state.tokens, state.at) ? state : null)
    );
  for (const form of GRAMMAR[rule] ?? []) {
    let next: State | null = state;
    for (const item of form.split(" ")) next &&= matchItem(item, next);
    if (next !== null) return next;
  }
  const text = state.tokens[state.at]?.text ?? "";
  const role = state.roles.get(text);
  const matches =
    TERMINALS[rule]?.test(text) ??
    (role === LISTED ? CONSTANT_ROLE.test(rule) : role === rule);
  return matches ? { ...state, at: state.at + 1 } : null;
}

function matchItem(item: string, state: State): State | null {
  if (item.startsWith("&")) return matchItem(item.slice(1), state) && state;
  const { rule, count, role } =
    /^(?:<(?<rule>\w+)>(?<count>[?*,])?|=(?<role>\w+))$/u.exec(item)?.groups ??
    {};
  if (rule === undefined) {
    const text = state.tokens[state.at]?.text ?? "";
    const next = { ...state, at: state.at + 1 };
    if (role !== undefined) return declare(text, role, next);
    return item.split("|").includes(text) ? next : null;
  }
  if (count === undefined) return matchRule(rule, state);
  if (count === "?") return matchRule(rule, state) ?? state;
  for (let current = state; ;) {
    const next = matchRule(rule, current);
    if (next === null) return current;
    const separated = count === "," ? matchItem(",", next) : next;
    if (separated === null) return next;
    current = separated;
  }
}

/** Matches any statements in braces, and lists those that are not plain. */
function matchBlock(outer: State): State | null {
  let state = matchItem("{", outer);
  while (state !== null && state.at < state.tokens.length) {
    const closed = matchItem("}", state);
    if (closed !== null) return { ...closed, roles: outer.roles };
    state = nextStatement(state);
  }
  return null;
}

/** Matches an import of types, of an allowed package, or of the function's file. */
function matchImport(state: State): State | null {
  if (matchItem("import", state) === null) return null;
  const words = statementAt(state)
    .map(({ text }) => text)
    .filter((text) => text !== ";");
  const { isType, main, named, source } =
    IMPORT.exec(words.join(" "))?.groups ?? {};
  if (source === undefined) return null;
  let next: State | null = { ...state, at: state.at + words.length };
  if (isType !== undefined) return next;

  const { exported, isClass, isSource } = state.served;
  const exports = isSource(source)
    ? { [exported]: isClass ? "handlerClass" : "handler" }
    : PACKAGES[source];
  if (exports === undefined) return null;
  const specifiers = named?.split(",").map((each) => each.trim()) ?? [];
  if (main !== undefined) specifiers.push(`default as ${main}`);
  for (const specifier of specifiers) {
    if (specifier === "" || specifier.startsWith("type ")) continue;
    const [name = "", local = name] = specifier.split(" as ");
    next &&= declare(local, exports[name] ?? "unusable", next);
  }
  return next;
}

/** Fails if the name already has another role. */
function declare(name: string, role: string, state: State): State | null {
  const isFree = (state.roles.get(name) ?? role) === role;
  if (!isFree || !TERMINALS["word"]?.test(name)) return null;
  return { ...state, roles: new Map(state.roles).set(name, role) };
}
