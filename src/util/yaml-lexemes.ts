import { Lexer } from "yaml";

/** What of the library's lexer this needs and its types keep to themselves. */
interface LexerState {
  readonly buffer: string;
  /** Where it is in `buffer`. */
  readonly pos: number;
  /** Brackets and braces around `pos`. */
  readonly flowLevel: number;
  /** Columns that the next line of a value must be indented. */
  indentNext: number;
  parseNext: (this: LexerState, state: string) => Lexemes;
  parseQuotedScalar: (this: LexerState) => Lexemes;
}

type Lexemes = Generator<string, string | null>;

/**
 * What `new Lexer().lex(text)` yields, but for indentation: inside brackets, braces and quotes it counts for
 * nothing, tabs or none at all, as for the YAML library of Kubernetes. So JSON can be pasted anywhere.
 * @param refuse makes the refusal of a bracket or brace that nothing closes, and where it is
 */
export function* yamlLexemes(
  text: string,
  refuse: (offset: number, problem: string) => Error,
): Generator<string> {
  const lexer = new Lexer();
  const state = lexer as unknown as LexerState;
  const { parseNext, parseQuotedScalar } = state;
  /** The outermost bracket that is open; null = none. */
  const outermost: { at: number | null } = { at: null };
  let indentOutside = 0;

  state.parseNext = function* (next) {
    if (next === "flow" && outermost.at === null) {
      outermost.at = state.pos - 1;
      indentOutside = state.indentNext;
      state.indentNext = 0;
    }
    const following = yield* parseNext.call(state, next);
    if (outermost.at !== null && state.flowLevel === 0) {
      outermost.at = null;
      state.indentNext = indentOutside;
    }
    return following;
  };

  state.parseQuotedScalar = function* () {
    const { indentNext } = state;
    state.indentNext = 0;
    // Where a quote is missing, the next one is somewhere else: then indentation tells where the value ends.
    const [quotation = ""] = parseQuotedScalar.call(state);
    if (!isWhole(quotation, state)) state.indentNext = indentNext;
    const following = yield* parseQuotedScalar.call(state);
    state.indentNext = indentNext;
    return following;
  };

  const unclosed = (at: number) =>
    refuse(
      at,
      text[at] === "{"
        ? "Flow map must end with a }"
        : "Flow sequence must end with a ]",
    );
  for (const lexeme of lexer.lex(text)) {
    // The lexer has given up, because another document begins.
    if (outermost.at !== null && state.flowLevel === 0)
      throw unclosed(outermost.at);
    yield lexeme;
  }
  if (outermost.at !== null) throw unclosed(outermost.at);
}

const AFTER_QUOTATION = /[ \t]*(?:[\r\n#:,\]}]|$)/y;

/** Whether a quotation ends with its quote, and something follows that can follow a value. */
function isWhole(quotation: string, { buffer, pos }: LexerState): boolean {
  if (quotation.length < 2 || quotation.at(-1) !== quotation[0]) return false;
  AFTER_QUOTATION.lastIndex = pos + quotation.length;
  return AFTER_QUOTATION.test(buffer);
}
