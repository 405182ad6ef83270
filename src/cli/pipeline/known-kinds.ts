/** Looks up the kinds of a pipeline's resources in all schemas that a command was given. */
import type { JsonObject, JsonValue } from "@bufbuild/protobuf";
import { Option } from "commander";

import { listed } from "../../common/errors.js";
import type { Diagnostics } from "../common/diagnostics.js";
import { append } from "../common/options.js";
import { builtInDefinition } from "../crossplane/api-server/built-in-kinds.js";
import { mapSchema, OPEN } from "../crossplane/api-server/structural-schema.js";
import {
  describeType,
  isBuiltInGroup,
  type KindDefinition,
  type Kinds,
  scopeOfKind,
} from "../crossplane/kinds.js";
import { withFlagPrefix } from "../files/flag-prefix.js";
import { objectOrEmpty, textOrEmpty } from "../files/objects/fields.js";
import type { TypeMeta } from "../files/objects/kubernetes-object.js";
import { findDefinition, isDefinition, readCrds } from "./crds.js";
import type { RequestFiles } from "./request-files.js";

export interface KindOptions {
  readonly crds?: readonly string[];
  readonly requiredSchemas?: string;
}

export interface KnownKinds extends Kinds {
  /** Reports what could not be checked, of the kinds that were looked up. */
  reportUnchecked(diagnostics: Diagnostics): void;
}

export function crdsOption(): Option {
  return new Option(
    "--crds <path>",
    "YAML file or directory of the CRDs and XRDs to check the desired resources against; repeatable",
  ).argParser(append);
}

/** @throws FileError file-unreadable, file-invalid */
export async function readKinds(
  { crds, requiredSchemas }: KindOptions,
  { findOpenApiKind, pool, search }: RequestFiles,
): Promise<KnownKinds> {
  const findCrd = await withFlagPrefix("--crds", () =>
    readCrds(crds ?? [], search),
  );
  const stored = pool.resources.filter(({ object }) => isDefinition(object));
  const definitions = new Map<string, KindDefinition | null>();
  const lookUp = (selector: TypeMeta): KindDefinition | null => {
    const name = describeType(selector);
    if (!definitions.has(name))
      definitions.set(
        name,
        builtInDefinition(selector) ??
          findCrd(selector) ??
          findDefinition(stored, selector) ??
          fromOpenApi(findOpenApiKind(selector), selector.apiVersion),
      );
    return definitions.get(name) ?? null;
  };
  const appliedKinds = new Set<string>();
  const undefinedKinds = new Set<string>();
  return {
    find(resource) {
      const selector = {
        apiVersion: textOrEmpty(resource["apiVersion"]),
        kind: textOrEmpty(resource["kind"]),
      };
      const definition = lookUp(selector);
      if (definition === null) undefinedKinds.add(describeType(selector));
      else appliedKinds.add(describeType(selector));
      return definition;
    },
    scopeOfRequired(selector) {
      const { apiVersion, kind } = selector;
      const definition = lookUp(selector);
      // An object in the files shows that its kind exists.
      const hasObject = pool.resources.some(
        (one) => one.apiVersion === apiVersion && one.kind === kind,
      );
      const isServed = definition !== null && !definition.otherVersions;
      if (!isServed && !hasObject) undefinedKinds.add(describeType(selector));
      return scopeOfKind(apiVersion, kind, definition);
    },
    reportUnchecked({ note, warn }) {
      if (undefinedKinds.size > 0 && (crds ?? requiredSchemas) !== undefined)
        warn({
          code: "schema-missing",
          message: `the given schemas do not define ${listed(undefinedKinds)}: check the spelling, or add the schema`,
        });
      const withRules = [...appliedKinds].filter((name) =>
        hasCelRules(definitions.get(name)?.schema),
      );
      if (withRules.length > 0)
        note(
          `unchecked: the CEL rules of ${listed(withRules)} were not evaluated: pipe the output of render into crossplane resource validate`,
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
  const { additionalProperties, ...rest } = schema;
  const isFreeForm = schema["type"] === "object" && !("properties" in schema);
  const isOpen = (additionalProperties ?? isFreeForm) === true;
  return isOpen ? { ...rest, ...OPEN } : schema;
}

export function hasCelRules(schema: JsonValue | undefined): boolean {
  if (typeof schema !== "object" || schema === null) return false;
  const rules = objectOrEmpty(schema)["x-kubernetes-validations"];
  return (
    (Array.isArray(rules) && rules.length > 0) ||
    Object.values(schema).some(hasCelRules)
  );
}
