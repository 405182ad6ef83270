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

/** How a text is read. */
export interface YamlReading {
  /** What plain texts mean, and what keys are. */
  readonly composer: DocumentOptions & ParseOptions & SchemaOptions;
  /** Tokens of one document; each costs some microseconds. */
  readonly maxLexemes: number;
  /** Objects and lists within each other. */
  readonly maxLevels: number;
  /** Makes the refusal of what is at an offset. */
  readonly refuse: (offset: number, problem: string) => Error;
  readonly tooLong: (offset: number) => Error;
  readonly tooDeep: (offset: number) => Error;
}

/**
 * The trees of a YAML stream's documents, each made when it is asked for: what a value means, and whether
 * a key may come twice, is for the caller to say. Whatever the text holds, this takes a bounded amount of
 * stack and time.
 * @throws what `reading` makes, for the first problem
 */
export function yamlDocuments(
  text: string,
  reading: YamlReading,
): Iterable<Document.Parsed> {
  const composer = new Composer({
    merge: false,
    prettyErrors: false,
    // Else binaries, dates and sets come out as what JSON does not have.
    resolveKnownTags: false,
    strict: true,
    // Compares every key of a map with every other; whoever reads the tree looks them up.
    uniqueKeys: false,
    ...reading.composer,
  });
  stopAtFirstProblem(composer, reading);
  return composer.compose(tokens(text, reading), true, text.length);
}

/** Where the composer says that a problem is. */
type Source = number | readonly [number, ...number[]] | { offset: number };

/**
 * The composer makes an Error of everything it does not like, errors and warnings, and goes on: tens
 * of thousands of them would hold up every other request for a third of a second.
 */
function stopAtFirstProblem(composer: Composer, { refuse }: YamlReading): void {
  let first: Error | undefined;
  const onError = (source: Source, _code: string, message: string) => {
    // What is thrown comes here again, from each level above.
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
 * What `new Parser().parse(text)` yields, cut off where the parser does not understand it, and where
 * it becomes too much for the composer, which calls itself for every level.
 */
function* tokens(text: string, reading: YamlReading) {
  const { maxLevels, maxLexemes, refuse, tooDeep, tooLong } = reading;
  const parser = new Parser();
  const refusePasted = PASTED.test(text) ? pastedRefuser(parser, refuse) : null;
  let lexemes = 0;
  for (const lexeme of yamlLexemes(text, refuse)) {
    refusePasted?.(lexeme);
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

/** A text with none of these has nothing that {@link pastedRefuser} refuses. */
const PASTED = /```|~~~|[^\P{Zs} ]|\u200b|\r(?!\n)/u;
const LONE_RETURN = /\r(?!\n)/u;
const FENCE = /^(?:```|~~~)/u;
/** What the lexer puts between the parts of a text. */
const LEXER_MARKS: readonly string[] = [CST.DOCUMENT, CST.SCALAR];
/** Before a key or behind it: a no-break space, or another blank that only looks like one. */
const ODD_BLANK = /^(?:[\w./-]+:|-)?(?<blank>[^\P{Zs} ]|\u200b)/u;

/**
 * Names what comes of pasting a text from a page, or of saving it on an old system: YAML takes it for a
 * part of a word, and would complain of something else further on, or of nothing. The result is called
 * with each lexeme before `parser` is.
 */
function pastedRefuser(parser: Parser, refuse: YamlReading["refuse"]) {
  /** What is before the next lexeme on its line. */
  let before: "nothing" | "dash" | "more" = "nothing";
  return (lexeme: string): void => {
    const { offset, stack } = parser;
    const place = before;
    if (lexeme.endsWith("\n")) before = "nothing";
    else if (lexeme === "-") before = "dash";
    else if (!LEXER_MARKS.includes(lexeme) && /[^ ]/u.test(lexeme))
      before = "more";
    // Whatever is in a text behind `|` is meant.
    if (stack.at(-1)?.type === "block-scalar") return;
    const lone = LONE_RETURN.exec(lexeme);
    if (lone !== null) {
      throw refuse(
        offset + lone.index,
        "a carriage return without a line feed: save the text with line ends of LF or CRLF",
      );
    }
    // An item of a list may be a text with a colon in it.
    if (place === "more" || (place === "dash" && !lexeme.includes("\n")))
      return;
    if (FENCE.test(lexeme)) {
      throw refuse(
        offset,
        `a Markdown fence (${lexeme.slice(0, 3)}): leave out the lines that begin with it`,
      );
    }
    const blank = ODD_BLANK.exec(lexeme)?.groups?.["blank"];
    if (blank === undefined) return;
    const code = (blank.codePointAt(0) ?? 0).toString(16).toUpperCase();
    const name = code === "A0" ? "a no-break space" : "another kind of blank";
    throw refuse(
      offset,
      `${name} (U+${code.padStart(4, "0")}) where YAML needs an ordinary one: replace it, or put the text in quotes`,
    );
  };
}

function levelsOf({ stack }: Parser, maxLevels: number): number {
  // Counting takes as long as there are levels.
  if (stack.length <= maxLevels) return 0;
  return stack.filter(({ type }) => collections.has(type)).length;
}

/** Whether a key asks for the fields of other objects. A text in quotes never does. */
export function isMergeKey(key: ParsedNode): boolean {
  return isScalar(key) && key.type === "PLAIN" && key.value === "<<";
}

/** What the anchors of a document stand for, so that each node is read once, however often it is repeated. */
export class Anchors<T> {
  /** Values so far, repeated ones counted each time. */
  valueCount = 0;
  /** Those that have been read to their end. */
  readonly #anchored = new Map<string, Anchored<T>>();

  /** What an alias stands for now; undefined = nothing before it. Its values are counted. */
  repeat({ source }: Alias.Parsed): Anchored<T> | undefined {
    const anchored = this.#anchored.get(source);
    this.valueCount += anchored?.valueCount ?? 0;
    return anchored;
  }

  /** Reads a node that is no alias, and counts it. */
  read({ anchor }: Exclude<ParsedNode, Alias.Parsed>, content: () => T): T {
    // An alias inside would stand for the whole.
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
