import { quoted } from "../../common/errors.js";
import {
  isJsonObject,
  type JsonObject,
  type JsonValue,
} from "../../util/formats/json.js";
import { fieldNames } from "./canonical.js";
import { fail, type Failure } from "./failure.js";
import {
  entriesIn,
  type Keyword,
  type KeywordUse,
  schemaIn,
  schemaMapIn,
  textsIn,
} from "./keyword.js";
import type { Pattern } from "./pattern.js";
import { type InstanceLocation, childLocation } from "./location.js";
import type { Budget } from "./budget.js";
import { type Check, evaluate, type Evaluated } from "./schema.js";

export const requiredKeyword: Keyword = (use) => {
  const names = textsIn(use);
  return (value, location, budget) => {
    if (!isJsonObject(value)) return null;
    const missing = firstMissing(value, names, budget);
    if (missing === undefined) return null;
    return fail(location, () => `missing property ${quoted(missing)}`);
  };
};

export const dependentRequiredKeyword: Keyword = (use) => {
  const needs = entriesIn(use).map(({ name, value, pointer }) => ({
    name,
    names: textsIn({ value, pointer }),
  }));
  return (value, location, budget) => {
    if (!isJsonObject(value)) return null;
    for (const { name, names } of needs) {
      budget.spend(1);
      if (!Object.hasOwn(value, name)) continue;
      const missing = firstMissing(value, names, budget);
      if (missing === undefined) continue;
      return fail(
        location,
        () =>
          `missing property ${quoted(missing)}, which ${quoted(name)} needs`,
      );
    }
    return null;
  };
};

export const propertyNamesKeyword: Keyword = (use) => {
  const schema = schemaIn(use);
  return (value, location, budget) => {
    if (!isJsonObject(value)) return null;
    for (const name of fieldNames(value, budget)) {
      const mark = budget.mark();
      const failure = evaluate(schema, name, location, budget, null);
      budget.rollback(mark);
      if (failure === null) continue;
      return fail(
        location,
        () => `property name ${quoted(name)}: ${failure.text()}`,
      );
    }
    return null;
  };
};

export const propertiesKeyword: Keyword = (use) => {
  const schemas = schemaMapIn(use);
  return (value, location, budget, evaluated) => {
    if (!isJsonObject(value)) return null;
    for (const [name, schema] of schemas) {
      budget.spend(1);
      if (!Object.hasOwn(value, name)) continue;
      const field = value[name] ?? null;
      const at = childLocation(location, name);
      const failure = evaluate(schema, field, at, budget, null);
      if (failure !== null) return failure;
      evaluated?.add(name);
    }
    return null;
  };
};

export const patternPropertiesKeyword: Keyword = (use) => {
  const schemas = entriesIn(use).map(({ name, value, pointer }) => ({
    pattern: use.compiler.pattern(name, pointer),
    schema: use.compiler.schema(value, pointer),
  }));
  return (value, location, budget, evaluated) => {
    if (!isJsonObject(value)) return null;
    for (const name of fieldNames(value, budget)) {
      const field = value[name] ?? null;
      for (const { pattern, schema } of schemas) {
        if (!budget.matches(pattern, name)) continue;
        const at = childLocation(location, name);
        const failure = evaluate(schema, field, at, budget, null);
        if (failure !== null) return failure;
        evaluated?.add(name);
      }
    }
    return null;
  };
};

/**
 * `additionalProperties` applies to the properties that neither `properties` nor
 * `patternProperties` matches.
 */
export const additionalPropertiesKeyword: Keyword = (use) => {
  const { properties, patternProperties } = use.siblings;
  const names = new Set(namesOf(properties));
  const patterns = namesOf(patternProperties).map((name) =>
    use.compiler.pattern(name, `${use.schemaPointer}/patternProperties`),
  );
  return checkOthers(
    use,
    (name, budget) => names.has(name) || matchesAny(patterns, name, budget),
  );
};

/** `unevaluatedProperties` applies to the properties that no other keyword evaluated. */
export const unevaluatedPropertiesKeyword: Keyword = (use) =>
  checkOthers(use, (name, _run, evaluated) => evaluated?.has(name) === true);

/** Validates the properties that are not `known` against the keyword's schema. */
function checkOthers(
  use: KeywordUse,
  known: (name: string, budget: Budget, evaluated: Evaluated) => boolean,
): Check {
  const schema = schemaIn(use);
  const forbidden = use.value === false;
  return (value, location, budget, evaluated) => {
    if (!isJsonObject(value)) return null;
    for (const name of fieldNames(value, budget)) {
      if (known(name, budget, evaluated)) continue;
      if (forbidden) return notAllowed(name, location);
      const field = value[name] ?? null;
      const failure = evaluate(
        schema,
        field,
        childLocation(location, name),
        budget,
        null,
      );
      if (failure !== null) return failure;
      evaluated?.add(name);
    }
    return null;
  };
}

/** Reports a disallowed property at its parent object, where a misspelled name must be fixed. */
function notAllowed(name: string, location: InstanceLocation): Failure {
  return fail(
    location,
    () => `additional property ${quoted(name)} is not allowed`,
  );
}

function namesOf(map: JsonValue | undefined): readonly string[] {
  return isJsonObject(map) ? Object.keys(map) : [];
}

function matchesAny(
  patterns: readonly Pattern[],
  name: string,
  budget: Budget,
): boolean {
  return patterns.some((pattern) => budget.matches(pattern, name));
}

function firstMissing(
  object: JsonObject,
  names: readonly string[],
  budget: Budget,
): string | undefined {
  budget.spend(names.length);
  return names.find((name) => !Object.hasOwn(object, name));
}
