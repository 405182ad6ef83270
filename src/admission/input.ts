import type {
  EnvVariable,
  RemoteSource,
  LimitSources,
  ModuleSource,
  RunLimits,
  SourceParsers,
} from "../common/ports.js";
import { maxPolicyBytes } from "./cedar/policy.js";
import { type ConfigFrom, readConfigFrom } from "./config-from.js";
import { AdmissionError } from "./error.js";
import {
  describe,
  durationField,
  invalid,
  invalidAt,
  objectField,
  ownField,
  readFields,
} from "./fields.js";
import { guestfnHint } from "./guestfn-input.js";
import type { JsonObject, JsonValue } from "../util/formats/json.js";
import {
  type LimitCeilings,
  limitFields,
  limitSourcesOf,
  readRunLimits,
} from "./limits.js";
import { type ModuleChoice, readModuleChoice } from "./module-choice.js";
import {
  type ProfileName,
  readProfile,
  type RestrictedProfile,
} from "./profile.js";
import type { SourceCeilings } from "./source.js";
import { readStepEnv } from "./step-env.js";

/** The operator's settings that constrain an Input. */
export interface InputCeilings extends LimitCeilings, SourceCeilings {
  /** The profile of every `module.from` step, whatever its Input specifies. */
  readonly moduleFromProfile?: ProfileName | null;
}

/** A validated Input, within the operator's ceilings. */
export interface AdmittedInput {
  readonly apiVersion: string;
  /**
   * Whether the Input's apiVersion is deprecated. It still works, but the author should move to the
   * current version.
   */
  readonly deprecated: boolean;
  readonly module: ModuleChoice;
  /** Cedar text, not yet compiled, at most 1 MiB and never blank; null = the Input has none. */
  readonly compositionPolicy: string | null;
  readonly limits: RunLimits;
  readonly limitSources: LimitSources;
  /** Literal environment variables, sorted by name. Absent if the Input has none. */
  readonly env?: readonly EnvVariable[];
  /** The response cache settings; null = no caching, so every call runs the module. */
  readonly responseCache: { readonly maxAgeMs: number } | null;
  /** Overrides the response TTL. Absent = the module or the runtime sets the TTL. */
  readonly ttlNanos?: bigint;
  /** Null = the configuration, if any, comes from the Input's `config`. */
  readonly configFrom: ConfigFrom | null;
  /** The restricted profile. Absent unless the Input or `--module-from-profile` selects it. */
  readonly profile?: RestrictedProfile;
  /** The type of the `module.from` source for which a CLI command substituted its own module. */
  readonly replacesFrom?: ModuleSource["type"];
  /** The pull credential of the source for which a CLI command substituted its own module. */
  readonly replacedPullCredential?: string;
}

/**
 * Whether the composite resource chooses the step's module, or a CLI command substituted a module
 * for that choice.
 */
export function isTenantStep({
  module,
  replacesFrom,
}: Pick<AdmittedInput, "module" | "replacesFrom">): boolean {
  return module.kind === "from" || replacesFrom !== undefined;
}

/** A tenant can only choose among Path modules, but can write an OCI or HTTP module. */
export function isPulledForXr({
  module,
  replacesFrom,
}: AdmittedInput): boolean {
  const type = module.kind === "from" ? module.type : replacesFrom;
  return type !== undefined && type !== "Path";
}

export const INPUT_FIELDS: readonly string[] = [
  "apiVersion",
  "kind",
  "metadata",
  "module",
  "compositionPolicy",
  "limits",
  "env",
  "responseCache",
  "ttl",
  "config",
  "configFrom",
  "profile",
  "namePrefix",
];

/**
 * The fields that restrict a step. A template renders an unset value as null, which must not remove
 * a restriction.
 */
export const NON_NULL_INPUT_FIELDS: readonly string[] = [
  "compositionPolicy",
  "profile",
];

const CURRENT_API_VERSION = "wasm.fn.crossplane.io/v1";
const DEPRECATED_API_VERSION = "wasm.fn.crossplane.io/v1beta1";

/**
 * Validates a step's Input. Unknown fields are refused, so that a misspelled restriction is not
 * silently dropped. The caller may omit `config` from `input`: only the module interprets its
 * contents.
 * @param replacesFrom see {@link AdmittedInput.replacesFrom}
 * @throws AdmissionError
 */
export function admitInput(
  input: JsonObject,
  ceilings: InputCeilings,
  parsers: SourceParsers,
  replacesFrom?: ModuleSource["type"],
): AdmittedInput {
  const apiVersion = readApiVersion(input);
  readKind(ownField(input, "kind"));
  const fields = readFields(input, "", {
    supported: INPUT_FIELDS,
    nonNull: NON_NULL_INPUT_FIELDS,
    removed: {
      policy: "write the restriction as compositionPolicy",
      sandbox: "a module asks for capabilities in its manifest's requires",
    },
  });
  objectField(fields.get("metadata"), "metadata");
  objectField(fields.get("config"), "config");
  const configFrom = readConfigFrom(fields);
  const module = readModuleChoice(fields.get("module"), ceilings, parsers);
  const compositionPolicy = readPolicy(fields.get("compositionPolicy"), module);
  const choice = { module, ...(replacesFrom && { replacesFrom }) };
  const limits = limitFields(fields.get("limits"));
  const enforced = isTenantStep(choice) ? ceilings.moduleFromProfile : null;
  const profile = readProfile(fields, limits, enforced ?? null);
  const env = readStepEnv(fields.get("env"));
  const ttl = fields.get("ttl");
  const runLimits = readRunLimits(limits, ceilings, profile !== null);
  return {
    apiVersion,
    deprecated: apiVersion === DEPRECATED_API_VERSION,
    ...choice,
    compositionPolicy,
    limits: runLimits,
    limitSources: limitSourcesOf(limits, runLimits, ceilings),
    responseCache: readResponseCache(fields.get("responseCache")),
    configFrom,
    ...(env.length > 0 && { env }),
    ...(profile && { profile }),
    ...(ttl !== undefined && {
      ttlNanos: durationField(ttl, "ttl", "10m", true).nanos,
    }),
  };
}

function readResponseCache(
  value: JsonValue | undefined,
): AdmittedInput["responseCache"] {
  const object = objectField(value, "responseCache");
  if (object === undefined) return null;
  const fields = readFields(object, "responseCache", { supported: ["maxAge"] });
  const maxAge = fields.get("maxAge");
  const path = "responseCache.maxAge";
  if (maxAge === undefined)
    throw invalid(
      `${path} is required: expected a Go duration such as "1h"`,
      path,
    );
  return { maxAgeMs: durationField(maxAge, path, "1h").ms };
}

function readApiVersion(input: JsonObject): string {
  const value = ownField(input, "apiVersion");
  if (value === CURRENT_API_VERSION || value === DEPRECATED_API_VERSION)
    return value;
  throw wrongVersion(
    "apiVersion",
    `${CURRENT_API_VERSION} or ${DEPRECATED_API_VERSION}`,
    value,
    guestfnHint(input),
  );
}

function readKind(value: JsonValue | undefined): void {
  if (value !== "Input") throw wrongVersion("kind", "Input", value);
}

function wrongVersion(
  name: string,
  expected: string,
  got: JsonValue | undefined,
  hint: string | null = null,
): AdmissionError {
  const found = got === undefined || got === null ? "none" : describe(got);
  return new AdmissionError(
    "input-version",
    `${name}: expected ${expected}, got ${found}${hint === null ? "" : `; ${hint}`}`,
    { field: [name] },
  );
}

function readPolicy(
  value: JsonValue | undefined,
  module: ModuleChoice,
): string | null {
  const text = value ?? "";
  if (typeof text !== "string") {
    throw invalidAt(
      "compositionPolicy",
      `expected a string, got ${describe(text)}`,
    );
  }
  if (text.trim() === "") {
    if (module.kind === "from" && module.type !== "Path")
      throw policyMissing(module.pathText, module.type);
    if (value === undefined) return null;
    // An empty policy is almost certainly an accident, such as a template that rendered nothing.
    throw invalid(
      `compositionPolicy is ${value === null ? "null" : "empty"}: add rules or omit the field`,
      "compositionPolicy",
    );
  }
  const bytes = Buffer.byteLength(text);
  if (bytes > maxPolicyBytes) {
    throw invalid(
      `compositionPolicy has ${String(bytes)} bytes, expected at most ${String(maxPolicyBytes)}`,
      "compositionPolicy",
    );
  }
  // Strip the byte order mark of the source file, which Cedar rejects.
  return text.replace(/^\uFEFF/u, "");
}

function policyMissing(
  pathText: string,
  type: RemoteSource["type"],
): AdmissionError {
  return new AdmissionError(
    "policy-missing",
    `cannot resolve module: module.from: ${pathText} of the composite resource names a ${type} source, but the Input has no compositionPolicy: a module the composite resource chooses must be permitted by the compositionPolicy's pullModule rules, or its author could point the runtime at any host`,
    { field: ["compositionPolicy"] },
  );
}
