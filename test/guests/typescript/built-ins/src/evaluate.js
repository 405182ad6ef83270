/** Evaluates expressions that use the built-in modules, both in a module and in Node.js. */
import assert from "node:assert";
import strictAssert from "node:assert/strict";
import crypto from "node:crypto";
import events from "node:events";
import fs from "node:fs";
import path from "node:path";
import timers from "node:timers/promises";
import url from "node:url";
import util from "node:util";
import types from "node:util/types";

/** The variables that an expression can use. */
const SCOPE = {
  assert,
  crypto,
  data: path.join(import.meta.dirname, "../data"),
  events,
  fs,
  path,
  strictAssert,
  timers,
  types,
  url,
  util,
  caught,
};

export async function evaluate(expressions) {
  const results = [];
  for (const expression of expressions) {
    const run = new Function(
      ...Object.keys(SCOPE),
      `return (async () => ${expression})();`,
    );
    try {
      results.push({ value: await run(...Object.values(SCOPE)) });
    } catch (error) {
      const { name, code, operator, generatedMessage } = error;
      // Only the code of an argument error is that of Node.js.
      const isEngineText = error instanceof URIError;
      const message = code || isEngineText ? undefined : error.message;
      results.push({ name, code, operator, generatedMessage, message });
    }
  }
  return results;
}

function caught(action) {
  try {
    action();
  } catch (error) {
    return error;
  }
}
