/** Quotes text for a shell command that the user may copy, unless it needs no quotes. */
export function shellWord(text: string): string {
  const isPlain = /^[\w.,/-]+$/u.test(text);
  return isPlain ? text : `'${text.replaceAll("'", "'\\''")}'`;
}
