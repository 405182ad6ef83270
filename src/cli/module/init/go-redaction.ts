/** Finds log redaction that a Go `main` sets up, and that the module's entry point does not. */
import { posix } from "node:path";

import {
  type Declaration,
  declarationsIn,
  isInit,
  locate,
  LOG_CALL,
  refersTo,
  serverCode,
  withUses,
} from "./go-declarations.js";
import { bodyAt, type Position } from "./go-fields.js";
import { findImportedFolders } from "./go-main.js";

const LOG_FILTER = /\b(?:AddHook|Hook|ReplaceAttr|WrapCore)\b/gu;
/** The method through which a handler, core, hook, logger or writer receives a log entry. */
const LOG_METHOD =
  /(?<=^func \([^)]*\) )(?:Handle(?=\(.*\bslog\.Record)|Write(?=\(\w+ (?:\[\]byte|zapcore))|Fire(?=\(.*\blogrus)|Info(?=\(.*\.\.\.))/u;
const SECRET_WORD = /token|secret|passw|sensitive|redact|scrub|\*\*\*/iu;
const REDACTING_NAME = /\b(?=\w*(?:redact|scrub|mask(?:er|ing)))\w+/iu;
const LOGGER_WORD = /log|handler|core|stderr|stdout/iu;
const ADAPTER_LOGGER = /\w(?::| =) +wasmfn\.Logger\(\)/u;
const SDK_LOGGER = /\bfunction\.NewLogger\(/u;

/**
 * @param entryFile the entry point's path in the main package
 * @param hasEntry whether that file exists, and uses the adapter
 */
export function droppedRedaction(
  modulePath: string,
  sources: ReadonlyMap<string, string>,
  entryFile: string,
  hasEntry: boolean,
): Position[] {
  const mainPackage = posix.dirname(entryFile);
  const folders = findImportedFolders(modulePath, sources, mainPackage);
  const all = declarationsIn(
    [...sources].filter(([file]) => folders.has(posix.dirname(file))),
  );
  const own = all.filter(({ file }) => posix.dirname(file) === mainPackage);
  const entry = own.filter(({ file }) => hasEntry && file === entryFile);
  const server = [...serverCode(own.filter((each) => !entry.includes(each)))];

  // The adapter's logger replaces only the SDK's, because neither redacts.
  const replacesLogger =
    entry.some(({ code }) => ADAPTER_LOGGER.test(code)) &&
    !server.some(({ code }) => SDK_LOGGER.test(code));
  const inModule = [...entry, ...own.filter(isInit)];
  const isRepeated = !replacesLogger && redactionIn(inModule, all).length > 0;
  return isRepeated ? [] : redactionIn(server, all);
}

function redactionIn(
  roots: readonly Declaration[],
  all: readonly Declaration[],
): Position[] {
  // A log call sets up no logger, even if it redacts its own arguments.
  const setup = all.map((each) =>
    LOG_METHOD.test(each.code)
      ? each
      : { ...each, code: each.code.replace(LOG_CALL, blank) },
  );
  const candidates = setup.filter(
    ({ code, kind }) => kind !== "method" || LOG_METHOD.test(code),
  );
  const reachedFrom = (start: readonly Declaration[]): Declaration[] => [
    ...withUses(start, candidates, usesInSetup),
  ];
  // A filter may also just rename or format fields.
  const namesSecret = (filter: readonly Declaration[]): boolean =>
    reachedFrom(filter).some(({ text }) => SECRET_WORD.test(text));

  const used = reachedFrom(
    setup.filter((_, index) => roots.some((root) => root === all[index])),
  );
  return used.flatMap((each) => {
    if (LOG_METHOD.test(each.code))
      return namesSecret([each]) ? locate(LOG_METHOD, each) : [];
    const filter = [...each.code.matchAll(LOG_FILTER)].find(({ index }) =>
      namesSecret(filterCode(each, index, used)),
    );
    if (filter !== undefined) return locate(new RegExp(filter[0], "u"), each);
    const loggerLines = each.code.replace(/.+/gu, (line) =>
      LOGGER_WORD.test(line) ? line : "",
    );
    return each.kind === "type"
      ? []
      : locate(REDACTING_NAME, each, loggerLines);
  });
}

/** A logging library calls the method, so code uses it by naming its type. */
function usesInSetup(user: Declaration, other: Declaration): boolean {
  const { receiver } = other;
  return refersTo(
    user,
    receiver === undefined
      ? other
      : { ...other, kind: "type", names: [receiver] },
  );
}

/** The expression that installs a filter, the calls that may pass it arguments, and its local variables. */
function filterCode(
  owner: Declaration,
  start: number,
  used: readonly Declaration[],
): Declaration[] {
  const expressionAt = (parent: Declaration, at: number): Declaration => {
    const end = at + `${bodyAt(parent.code, at)}\n`.search(/[,\n]/u);
    const text = parent.text.slice(at, end);
    return { ...parent, text, code: parent.code.slice(at, end) };
  };
  const call = new RegExp(String.raw`(?<!func )\b${owner.names[0]}\(`, "gu");
  const calls = used.flatMap((user) =>
    [...user.code.matchAll(call)].map(({ index }) => {
      // Omits the name, which would lead back to all of the owner's code.
      return expressionAt(user, user.code.indexOf("(", index));
    }),
  );
  const locals = [...owner.code.matchAll(/\b(\w+) :?= /gu)].map(
    ({ 1: name = "", index }): Declaration => ({
      ...expressionAt(owner, index),
      kind: "var",
      names: [name],
    }),
  );
  return [...withUses([expressionAt(owner, start), ...calls], locals)];
}

function blank(text: string): string {
  return " ".repeat(text.length);
}
