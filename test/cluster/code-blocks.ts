/** The contents of a Markdown text's fenced code blocks in one language. */
export function codeBlocks(markdown: string, language: string): string[] {
  return [...markdown.matchAll(/```(\w+)\n(.*?)```/gsu)]
    .filter(([, found]) => found === language)
    .map(([, , text = ""]) => text);
}
