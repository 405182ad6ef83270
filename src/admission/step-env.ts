/** The Input's `env`: literal environment variables, written as for a Kubernetes container. */
import { quoted } from "../common/errors.js";
import type { EnvVariable } from "../common/ports.js";
import type { JsonValue } from "../util/formats/json.js";
import { AdmissionError } from "./error.js";
import { describe, invalidAt, objectField, readFields } from "./fields.js";
import type { ModuleManifest } from "./manifest/manifest.js";
import {
  lineOf,
  listOf,
  maxNameChars,
  refuseDuplicates,
  required,
} from "./manifest/values.js";

const MAX_VARIABLES = 128;
/** Names and values together. The compiler process receives them as JSON in one argument. */
const MAX_BYTES = 16 * 1024;
/** Kubernetes' rule: printable ASCII characters except `=`. */
const NAME = /^[ -<>-~]+$/u;
/** `$$` or `$(NAME)`; see `third_party/forked/golang/expansion` in Kubernetes. */
const EXPANSION = /\$\$|\$\((?<name>[^)]*)\)/gu;

/**
 * Reads the Input's `env` and expands its references. The result is sorted by name, so that steps
 * with the same variables share a snapshot.
 * @throws AdmissionError input-invalid, field-unknown
 */
export function readStepEnv(
  value: JsonValue | undefined,
): readonly EnvVariable[] {
  try {
    const written = listOf(value, "env", MAX_VARIABLES).map(readVariable);
    refuseDuplicates(
      written.map(({ name }) => name),
      (index) => `${pathOf(index)}.name`,
    );
    return expand(written)
      .map(withOneThread)
      .sort((a, b) => (a.name < b.name ? -1 : 1));
  } catch (cause) {
    if (!(cause instanceof AdmissionError)) throw cause;
    // An error's field path has no list indexes.
    const options = { cause, field: ["env"] };
    throw new AdmissionError(cause.code, cause.message, options);
  }
}

/**
 * Refuses a variable that the step sets and the module manifest also binds to a credential.
 * @throws AdmissionError env-invalid
 */
export function checkStepEnv(
  stepEnv: readonly EnvVariable[],
  { requires }: ModuleManifest,
  module: string,
): void {
  for (const [index, { credential, name }] of requires.env.entries()) {
    if (!stepEnv.some((variable) => variable.name === name)) continue;
    throw new AdmissionError(
      "env-invalid",
      `module ${module}: the step's env sets ${name}, which requires.env[${String(index)}] of the module manifest reads from credential ${quoted(credential)}: remove one of them`,
    );
  }
}

function readVariable(item: JsonValue, index: number): EnvVariable {
  const path = pathOf(index);
  const object = objectField(item, path) ?? {};
  if ((object["valueFrom"] ?? null) !== null)
    throw invalidAt(
      `${path}.valueFrom`,
      "expected a literal value: for a Secret, give the step a credential and bind the variable to it with requires.env in the module manifest",
    );
  const fields = readFields(object, path, {
    supported: ["name", "value", "valueFrom"],
  });
  return {
    name: readName(required(fields.get("name"), path, "name"), `${path}.name`),
    value: readValue(fields.get("value") ?? "", `${path}.value`),
  };
}

function readName(value: JsonValue, path: string): string {
  const name = lineOf(value, path, maxNameChars);
  if (NAME.test(name)) return name;
  throw invalidAt(
    path,
    `expected printable ASCII characters other than "=", got ${describe(name)}`,
  );
}

function readValue(value: JsonValue, path: string): string {
  if (typeof value !== "string") {
    const hint = typeof value === "object" ? "" : ": put it in quotes";
    throw invalidAt(path, `expected a string, got ${describe(value)}${hint}`);
  }
  // An environment variable ends at the first NUL, so the module would see a truncated value.
  if (value.includes("\0"))
    throw invalidAt(path, "expected text without a NUL character");
  return value;
}

/**
 * Expands references as Kubernetes does, but refuses one that it cannot resolve. In a pod, that
 * variable may have come from `envFrom` or a Service.
 */
function expand(written: readonly EnvVariable[]): EnvVariable[] {
  const values = new Map<string, string>();
  let bytes = 0;
  for (const [index, { name, value }] of written.entries()) {
    const path = `${pathOf(index)}.value`;
    // Checked before the expansion too, which could otherwise build a string of any length.
    requireSize(bytes + Buffer.byteLength(name + value), path);
    const expanded = value.replace(EXPANSION, (text, reference?: string) => {
      const replacement = reference === undefined ? "$" : values.get(reference);
      if (replacement !== undefined) return replacement;
      throw invalidAt(
        path,
        `expected ${quoted(text)} to name an earlier variable in env: for the literal text, write $$( instead of $(`,
      );
    });
    bytes += Buffer.byteLength(name + expanded);
    requireSize(bytes, path);
    values.set(name, expanded);
  }
  return Array.from(values, ([name, value]) => ({ name, value }));
}

/** Go crashes at startup if `GOMAXPROCS` makes it start a second thread. */
function withOneThread(variable: EnvVariable): EnvVariable {
  return variable.name === "GOMAXPROCS"
    ? { ...variable, value: "1" }
    : variable;
}

function requireSize(bytes: number, path: string): void {
  if (bytes <= MAX_BYTES) return;
  throw invalidAt(
    path,
    `the names and values of env have ${String(bytes)} bytes up to here, expected at most ${String(MAX_BYTES)}: pass large values in config`,
  );
}

function pathOf(index: number): string {
  return `env[${String(index)}]`;
}
