import { maxFileBytes } from "../text.js";

/**
 * Splits whitespace-separated JSON values, as `jq -c` writes them. Each value keeps its leading
 * whitespace. Returns null unless the text is a stream of at least two values.
 * @param onValue called with the number of values so far; it may throw to enforce a limit
 */
export function splitJsonStream(
  text: string,
  onValue: (count: number) => void = () => undefined,
): string[] | null {
  if (!/^\s*\{/.test(text)) return null;
  const values: string[] = [];
  let start = 0;
  scanJson(text, (character, offset, depth) => {
    if (depth > 0 || (character !== "}" && character !== "]")) return;
    onValue(values.push(text.slice(start, offset + 1)));
    start = offset + 1;
  });
  const isStream =
    values.length > 1 &&
    text.slice(start).trim() === "" &&
    values.every(isJson);
  return isStream ? values : null;
}

/**
 * Visits each bracket, brace, comma and colon outside strings. Does not validate the text.
 * @param visit `depth` counts the collections around the character, but not a bracket's own
 */
export function scanJson(
  text: string,
  visit: (character: string, offset: number, depth: number) => void,
): void {
  let depth = 0;
  let inString = false;
  for (let at = 0; at < text.length; at += 1) {
    const character = text.charAt(at);
    if (inString) {
      if (character === "\\") at += 1;
      else if (character === '"') inString = false;
    } else if (character === '"') {
      inString = true;
    } else if (character === "{" || character === "[") {
      visit(character, at, depth);
      depth += 1;
    } else if (character === "}" || character === "]") {
      depth -= 1;
      visit(character, at, depth);
    } else if (character === "," || character === ":") {
      visit(character, at, depth);
    }
  }
}

function isJson(text: string): boolean {
  // Parsing a large List in one piece could exhaust the heap. Its items are parsed later.
  if (text.length > maxFileBytes) return /^\s*\{\s*"/.test(text);
  try {
    JSON.parse(text);
    return true;
  } catch {
    return false;
  }
}
