import {
  type Alias,
  Composer,
  CST,
  type Document,
  type DocumentOptions,
  isScalar,
  type ParsedNode,
  type ParseOptions,
  Parser,
  type SchemaOptions,
} from "yaml";

import { yamlLexemes } from "./yaml-lexemes.js";

/** Parser options, limits and error factories. */
export interface YamlParseOptions {
  /** Controls how plain scalars and map keys are resolved. */
  readonly composer: DocumentOptions & ParseOptions & SchemaOptions;
  /** Maximum tokens per document. Each token takes a few microseconds. */
  readonly maxLexemes: number;
  /** Maximum nesting depth of maps and sequences. */
  readonly maxLevels: number;
  /** Creates the error for a problem at an offset. */
  readonly refuse: (offset: number, problem: string) => Error;
  readonly tooLong: (offset: number) => Error;
  readonly tooDeep: (offset: number) => Error;
}

/**
 * Lazily parses a YAML stream into document trees, using bounded stack and time for any input. The
 * caller interprets the values and checks for duplicate keys.
 * @throws an error from one of the factories in `options`, for the first problem
 */
export function yamlDocuments(
  text: string,
  options: YamlParseOptions,
): Iterable<Document.Parsed> {
  const composer = new Composer({
    merge: false,
    prettyErrors: false,
    // Otherwise binary, timestamp and set tags would produce non-JSON values.
    resolveKnownTags: false,
    strict: true,
    // The library's duplicate check is quadratic. Callers check for duplicates with a lookup.
    uniqueKeys: false,
    ...options.composer,
  });
  stopAtFirstProblem(composer, options);
  return composer.compose(tokens(text, options), true, text.length);
}

/** The position of a problem, as the composer reports it. */
type Source = number | readonly [number, ...number[]] | { offset: number };

/**
 * By default the composer creates an Error for every error and warning and continues. Tens of
 * thousands of them would block the event loop for about 300 ms.
 */
function stopAtFirstProblem(
  composer: Composer,
  { refuse }: YamlParseOptions,
): void {
  let first: Error | undefined;
  const onError = (source: Source, _code: string, message: string) => {
    // Each enclosing level catches the error and reports it again, so keep the first one.
    first ??= refuse(startOf(source), message);
    throw first;
  };
  Object.assign(composer, { onError });
}

function startOf(source: Source): number {
  if (typeof source === "number") return source;
  return "offset" in source ? source.offset : source[0];
}

const collections = new Set(["block-map", "block-seq", "flow-collection"]);

/**
 * Yields the same tokens as `new Parser().parse(text)`, but throws at the first syntax error or
 * when a size or depth limit is exceeded. The composer recurses once per nesting level.
 */
function* tokens(text: string, options: YamlParseOptions) {
  const { maxLevels, maxLexemes, refuse, tooDeep, tooLong } = options;
  const parser = new Parser();
  const checkPasted = PASTED.test(text)
    ? createPasteCheck(parser, refuse)
    : null;
  let lexemes = 0;
  for (const lexeme of yamlLexemes(text, refuse)) {
    checkPasted?.(lexeme);
    for (const token of parser.next(lexeme)) {
      if (token.type === "error") throw refuse(token.offset, token.message);
      if (token.type === "document") lexemes = 0;
      yield token;
    }
    lexemes += 1;
    if (lexemes > maxLexemes) throw tooLong(parser.offset);
    if (levelsOf(parser, maxLevels) > maxLevels) throw tooDeep(parser.offset);
  }
  yield* parser.end();
}

/** A fast pre-check: text that does not match can skip {@link createPasteCheck}. */
const PASTED = /```|~~~|[^\P{Zs} ]|\u200b|\r(?!\n)/u;
const LONE_RETURN = /\r(?!\n)/u;
const FENCE = /^(?:```|~~~)/u;
/** Marker lexemes that the lexer inserts; they are not part of the source text. */
const LEXER_MARKS: readonly string[] = [CST.DOCUMENT, CST.SCALAR];
/** A no-break space or other Unicode whitespace before or after a key. */
const UNICODE_SPACE = /^(?:[\w./-]+:|-)?(?<blank>[^\P{Zs} ]|\u200b)/u;

/**
 * Detects Markdown fences, Unicode whitespace and lone carriage returns, which come from pasting or
 * old line endings. YAML treats them as part of a scalar and reports a misleading error later, or
 * none. Call the returned function with each lexeme before passing it to `parser`.
 */
function createPasteCheck(parser: Parser, refuse: YamlParseOptions["refuse"]) {
  /** What precedes the next lexeme on its line. */
  let before: "nothing" | "dash" | "more" = "nothing";
  return (lexeme: string): void => {
    const { offset, stack } = parser;
    const precededBy = before;
    if (lexeme.endsWith("\n")) before = "nothing";
    else if (lexeme === "-") before = "dash";
    else if (!LEXER_MARKS.includes(lexeme) && /[^ ]/u.test(lexeme))
      before = "more";
    // Block scalars may contain any character.
    if (stack.at(-1)?.type === "block-scalar") return;
    const lone = LONE_RETURN.exec(lexeme);
    if (lone !== null) {
      throw refuse(
        offset + lone.index,
        "a carriage return without a line feed: save the text with line ends of LF or CRLF",
      );
    }
    // A list item may be a string that contains a colon.
    if (
      precededBy === "more" ||
      (precededBy === "dash" && !lexeme.includes("\n"))
    )
      return;
    if (FENCE.test(lexeme)) {
      throw refuse(
        offset,
        `a Markdown fence (${lexeme.slice(0, 3)}): remove the lines that begin with it`,
      );
    }
    const blank = UNICODE_SPACE.exec(lexeme)?.groups?.["blank"];
    if (blank === undefined) return;
    const code = (blank.codePointAt(0) ?? 0).toString(16).toUpperCase();
    const name = code === "A0" ? "a no-break space" : "a non-ASCII space";
    throw refuse(
      offset,
      `${name} (U+${code.padStart(4, "0")}) where YAML needs an ordinary one: replace it, or put the text in quotes`,
    );
  };
}

function levelsOf({ stack }: Parser, maxLevels: number): number {
  // Skip the count when it cannot exceed the limit, because it is linear in the depth.
  if (stack.length <= maxLevels) return 0;
  return stack.filter(({ type }) => collections.has(type)).length;
}

/** Whether a key is the merge key `<<`. A quoted `<<` is an ordinary key. */
export function isMergeKey(key: ParsedNode): boolean {
  return isScalar(key) && key.type === "PLAIN" && key.value === "<<";
}

/**
 * Stores the values of a document's anchors, so that each node is converted once, however many
 * aliases refer to it.
 */
export class Anchors<T> {
  /** The number of values so far, with aliases expanded. */
  valueCount = 0;
  /** Anchors whose nodes have been converted completely. */
  readonly #anchored = new Map<string, Anchored<T>>();

  /**
   * Resolves an alias and adds its values to `valueCount`. Returns undefined if no earlier anchor
   * matches.
   */
  repeat({ source }: Alias.Parsed): Anchored<T> | undefined {
    const anchored = this.#anchored.get(source);
    this.valueCount += anchored?.valueCount ?? 0;
    return anchored;
  }

  /** Converts a non-alias node and adds it to `valueCount`. */
  read({ anchor }: Exclude<ParsedNode, Alias.Parsed>, content: () => T): T {
    // Hide the anchor while converting its node, because an alias inside it would be circular.
    if (anchor !== undefined) this.#anchored.delete(anchor);
    const before = this.valueCount;
    this.valueCount += 1;
    const value = content();
    if (anchor !== undefined) {
      const valueCount = this.valueCount - before;
      this.#anchored.set(anchor, { value, valueCount });
    }
    return value;
  }
}

interface Anchored<T> {
  readonly value: T;
  readonly valueCount: number;
}
