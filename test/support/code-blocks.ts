import { textOf } from "./committed-files.js";

/** The contents of a Markdown text's fenced code blocks in one language. */
export function codeBlocks(markdown: string, language: string): string[] {
  return [...markdown.matchAll(/```(\w+)\n(.*?)```/gsu)]
    .filter(([, found]) => found === language)
    .map(([, , text = ""]) => text);
}

/** Returns the first code block of a documentation page that contains the given text. */
export function codeBlock(
  page: string,
  language: string,
  text: string,
): string {
  const block = codeBlocks(textOf(page), language).find((each) =>
    each.includes(text),
  );
  if (block === undefined)
    throw new Error(`${page} has no ${language} block with "${text}"`);
  return block;
}

/** Removes indentation, so that a page's excerpt can be found in its source file. */
export function unindented(text: string): string {
  return text.replaceAll(/^ +/gmu, "");
}
