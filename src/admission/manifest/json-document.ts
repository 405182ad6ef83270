import { errorText, escaped, quoted } from "../../common/errors.js";
import { invalid } from "../fields.js";
import type { JsonValue } from "../../util/formats/json.js";
import { maxLevels, tooDeep } from "./levels.js";

/**
 * Parses JSON nested at most 64 levels deep. Duplicate keys are refused, because two parsers could
 * disagree about what the module requires.
 * @throws AdmissionError input-invalid
 */
export function parseJson(text: string): JsonValue {
  const value = parse(text);
  refuseHazards(text);
  return value;
}

function parse(text: string): JsonValue {
  try {
    // JSON.parse is iterative, so deep nesting cannot overflow the stack.
    return JSON.parse(text) as JsonValue;
  } catch (thrown) {
    throw invalid(`it is not JSON: ${escaped(errorText(thrown), 200)}`);
  }
}

/** Matches strings, numbers and JSON's structural characters. */
const TOKEN = /"[^"\\]*(?:\\.[^"\\]*)*"|[{}[\]:]|-?\d[\d.eE+-]*/gsu;

/**
 * Refuses deep nesting, duplicate keys and out-of-range numbers. `text` is valid JSON, so a token
 * scan suffices.
 */
function refuseHazards(text: string): void {
  /** The keys seen so far in each open object or list. */
  const open: Set<string>[] = [];
  let lastString = "";
  for (const [token] of text.matchAll(TOKEN)) {
    if (token === "{" || token === "[") {
      open.push(new Set());
      if (open.length > maxLevels) throw tooDeep();
    } else if (token === "}" || token === "]") {
      open.pop();
    } else if (token === ":") {
      addName(open.at(-1), JSON.parse(lastString) as string);
    } else if (token.startsWith('"')) {
      lastString = token;
    } else if (!Number.isFinite(Number(token))) {
      throw invalid(`${escaped(token)} is out of the range of a number`);
    }
  }
}

function addName(names: Set<string> | undefined, name: string): void {
  if (names?.has(name) === true)
    throw invalid(`an object has the field ${quoted(name)} twice`);
  names?.add(name);
}
