import {
  isJsonObject,
  type JsonValue,
  objectFrom,
} from "../../util/formats/json.js";
import { deepest, fail, type Failure, failureText } from "./failure.js";
import {
  entriesIn,
  type Keyword,
  type KeywordUse,
  schemaIn,
  schemaMapIn,
  schemasIn,
  textIn,
} from "./keyword.js";
import { dependentRequiredKeyword } from "./objects.js";
import type { InstanceLocation } from "./location.js";
import { evaluate, type Schema } from "./schema.js";

export const refKeyword: Keyword = (use) => {
  const target = use.compiler.reference(textIn(use), use.pointer);
  return (value, location, budget, evaluated) =>
    evaluate(target(), value, location, budget, evaluated);
};

export const allOfKeyword: Keyword = (use) => {
  const schemas = schemasIn(use);
  return (value, location, budget, evaluated) => {
    for (const schema of schemas) {
      const failure = evaluate(schema, value, location, budget, evaluated);
      if (failure !== null) return failure;
    }
    return null;
  };
};

export const anyOfKeyword: Keyword = (use) => {
  const schemas = schemasIn(use);
  return (value, location, budget, evaluated) => {
    const failures: Failure[] = [];
    const start = budget.mark();
    let isClean = false;
    for (const schema of schemas) {
      const mark = budget.mark();
      const failure = evaluate(schema, value, location, budget, evaluated);
      if (failure !== null) failures.push(failure);
      // If an alternative matches without warnings, the warnings of the others are dropped.
      else isClean ||= budget.mark() === mark;
      // The remaining alternatives matter only for the `unevaluated…` keywords.
      if (isClean && evaluated === null) break;
    }
    if (isClean) budget.rollback(start);
    return failures.length < schemas.length
      ? null
      : noneMatches("anyOf", location, failures);
  };
};

export const oneOfKeyword: Keyword = (use) => {
  const schemas = schemasIn(use);
  return (value, location, budget, evaluated) => {
    const failures: Failure[] = [];
    let matching: number | undefined;
    for (const [index, schema] of schemas.entries()) {
      const failure = evaluate(schema, value, location, budget, evaluated);
      if (failure !== null) failures.push(failure);
      else if (matching === undefined) matching = index;
      else {
        const pair = `${String(matching)} and ${String(index)}`;
        return fail(location, () => `schemas ${pair} of oneOf both match`);
      }
    }
    return matching === undefined
      ? noneMatches("oneOf", location, failures)
      : null;
  };
};

export const notKeyword: Keyword = (use) => {
  const schema = schemaIn(use);
  return (value, location, budget) =>
    evaluate(schema, value, location, budget, null) === null
      ? fail(location, () => "matches the schema of not")
      : null;
};

/** `if`, with `then` and `else`. */
export const ifKeyword: Keyword = (use) => {
  const condition = schemaIn(use);
  const then = siblingSchema(use, "then");
  const otherwise = siblingSchema(use, "else");
  return (value, location, budget, evaluated) => {
    const mark = budget.mark();
    const met =
      evaluate(condition, value, location, budget, evaluated) === null;
    budget.rollback(mark);
    const next = met ? then : otherwise;
    return next === undefined
      ? null
      : evaluate(next, value, location, budget, evaluated);
  };
};

/** `then` or `else`. This keyword only compiles the subschema; `if` applies it. */
export const branchKeyword: Keyword = (use) => {
  schemaIn(use);
  return null;
};

export const dependentSchemasKeyword: Keyword = (use) => {
  const schemas = schemaMapIn(use);
  return (value, location, budget, evaluated) => {
    if (!isJsonObject(value)) return null;
    for (const [name, schema] of schemas) {
      budget.spend(1);
      if (!Object.hasOwn(value, name)) continue;
      const failure = evaluate(schema, value, location, budget, evaluated);
      if (failure !== null) return failure;
    }
    return null;
  };
};

/** `dependencies`, which draft 2019-09 split into `dependentRequired` and `dependentSchemas`. */
export const dependenciesKeyword: Keyword = (use) => {
  const entries = entriesIn(use);
  const part = (lists: boolean) => ({
    ...use,
    value: objectFrom(
      entries
        .filter(({ value }) => Array.isArray(value) === lists)
        .map(({ name, value }) => [name, value]),
    ),
  });
  const required = dependentRequiredKeyword(part(true));
  const schemas = dependentSchemasKeyword(part(false));
  return (...args) => required?.(...args) ?? schemas?.(...args) ?? null;
};

/** `$defs`. Its schemas apply only through `$ref`. */
export const definitionsKeyword: Keyword = (use) => {
  schemaMapIn(use);
  return null;
};

function siblingSchema(
  { siblings, schemaPointer, compiler }: KeywordUse,
  name: string,
): Schema | undefined {
  const value: JsonValue | undefined = siblings[name];
  return value === undefined
    ? undefined
    : compiler.schema(value, `${schemaPointer}/${name}`);
}

function noneMatches(
  keyword: string,
  location: InstanceLocation,
  failures: readonly Failure[],
): Failure {
  const closest = deepest(failures);
  return fail(location, () => {
    const why = closest === undefined ? "" : `: ${failureText(closest)}`;
    return `no schema of ${keyword} matches${why}`;
  });
}
