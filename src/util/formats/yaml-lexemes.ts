import { Lexer } from "yaml";

/** The private members of the library's lexer that this file uses. */
interface LexerState {
  readonly buffer: string;
  /** The current offset in `buffer`. */
  readonly pos: number;
  /** The number of brackets and braces that are open at `pos`. */
  readonly flowLevel: number;
  /** The indentation, in columns, required on a value's next line. */
  indentNext: number;
  parseNext: (this: LexerState, state: string) => Lexemes;
  parseQuotedScalar: (this: LexerState) => Lexemes;
}

type Lexemes = Generator<string, string | null>;

/**
 * Yields the same lexemes as `new Lexer().lex(text)`, but ignores indentation inside brackets,
 * braces and quotes, as the Kubernetes YAML library does. JSON can then be pasted anywhere, with
 * tabs or without indentation.
 * @param refuse creates the error for an unclosed bracket or brace at an offset
 */
export function* yamlLexemes(
  text: string,
  refuse: (offset: number, problem: string) => Error,
): Generator<string> {
  const lexer = new Lexer();
  const state = lexer as unknown as LexerState;
  const { parseNext, parseQuotedScalar } = state;
  /** Offset of the outermost open bracket, or null. */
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
    // If the closing quote is missing, the lexer would match an unrelated quote further on. Use
    // indentation to end the value instead.
    const [scalar = ""] = parseQuotedScalar.call(state);
    if (!isTerminated(scalar, state)) state.indentNext = indentNext;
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
    // The lexer reset its flow level, because a new document starts.
    if (outermost.at !== null && state.flowLevel === 0)
      throw unclosed(outermost.at);
    yield lexeme;
  }
  if (outermost.at !== null) throw unclosed(outermost.at);
}

const AFTER_QUOTED_SCALAR = /[ \t]*(?:[\r\n#:,\]}]|$)/y;

/** Whether a quoted scalar has its closing quote and is followed by a valid delimiter. */
function isTerminated(scalar: string, { buffer, pos }: LexerState): boolean {
  if (scalar.length < 2 || scalar.at(-1) !== scalar[0]) return false;
  AFTER_QUOTED_SCALAR.lastIndex = pos + scalar.length;
  return AFTER_QUOTED_SCALAR.test(buffer);
}
