/** Looks up the kinds of a pipeline's resources in all schemas that `render` was given. */
import type { JsonObject, JsonValue } from "@bufbuild/protobuf";

import { escaped, listed } from "../../common/errors.js";
import type { Print } from "../common/exit-code.js";
import { textOrEmpty } from "../files/fields.js";
import { withFlagPrefix } from "../files/flag-prefix.js";
import { findDefinition, isDefinition, readCrds } from "../pipeline/crds.js";
import { isBuiltInGroup, type KindDefinition } from "../pipeline/kinds.js";
import type { RequestFiles } from "../pipeline/request-files.js";
import { mapSchema } from "../pipeline/xr/structural-schema.js";
import { builtInDefinition } from "./built-in-kinds.js";

export interface KindOptions {
  readonly crds?: readonly string[];
  readonly requiredSchemas?: string;
}

export interface Kinds {
  /**
   * Returns the definition of a resource's kind, or null if there is none.
   * @throws FileError file-invalid
   */
  find(resource: JsonObject): KindDefinition | null;
  /** Reports what could not be checked, of the kinds that were looked up. */
  printUnchecked(print: Print): void;
}

/** @throws FileError file-unreadable, file-invalid */
export async function readKinds(
  { crds, requiredSchemas }: KindOptions,
  { findOpenApiKind, pool }: RequestFiles,
): Promise<Kinds> {
  const findCrd = await withFlagPrefix("--crds", () => readCrds(crds ?? []));
  const stored = pool.resources.filter(({ object }) => isDefinition(object));
  const found = new Map<string, KindDefinition | null>();
  const namesWhere = (test: (one: KindDefinition | null) => boolean): string =>
    listed([...found].flatMap(([name, one]) => (test(one) ? [name] : [])));
  return {
    find(resource) {
      const apiVersion = textOrEmpty(resource["apiVersion"]);
      const kind = textOrEmpty(resource["kind"]);
      const selector = { apiVersion, kind };
      const name = escaped(`${apiVersion} ${kind}`, 600);
      if (!found.has(name))
        found.set(
          name,
          builtInDefinition(selector) ??
            findCrd(selector) ??
            findDefinition(stored, selector) ??
            fromOpenApi(findOpenApiKind(selector), apiVersion),
        );
      return found.get(name) ?? null;
    },
    printUnchecked(print) {
      const unknown = namesWhere((one) => one === null);
      if (unknown !== "" && (crds ?? requiredSchemas) !== undefined)
        print(
          `warning: the given schemas do not define ${unknown}: check the spelling, or add the schema`,
        );
      const withRules = namesWhere((one) => hasCelRules(one?.schema));
      if (withRules !== "")
        print(
          `the CEL rules of ${withRules} were not evaluated: pipe the output into crossplane resource validate`,
        );
    },
  };
}

function fromOpenApi(
  definition: KindDefinition | null,
  apiVersion: string,
): KindDefinition | null {
  if (definition === null || !isBuiltInGroup(apiVersion)) return definition;
  return { ...definition, schema: mapSchema(definition.schema, openObject) };
}

/** In a built-in kind, unlike in a CRD, an object without declared fields accepts any. */
function openObject(schema: JsonObject): JsonObject {
  const isFreeForm = schema["type"] === "object" && !("properties" in schema);
  return isFreeForm ? { additionalProperties: true, ...schema } : schema;
}

function hasCelRules(schema: JsonValue | undefined): boolean {
  if (typeof schema !== "object" || schema === null) return false;
  return (
    "x-kubernetes-validations" in schema ||
    Object.values(schema).some(hasCelRules)
  );
}
