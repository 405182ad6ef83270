/**
 * The parts of a response that may differ in the cluster: those that a warning names, and those
 * that Crossplane does not reach after a failure. A warning never exempts an exit code, or a plan's
 * `keep`, `leave behind` or `delete`.
 */
import {
  conditionOf,
  part,
  QUOTED,
  type State,
  unquoted,
} from "./differences.js";

const pattern = (source: string) => new RegExp(source, "gu");
const namesIn = (text: string, names: RegExp) =>
  [...text.matchAll(names)].map(([, name]) => unquoted(name));

/** A warning also quotes values and keys, which can equal the name of another resource. */
const RESOURCE_NAMES = [
  pattern(`resources? (${QUOTED})`),
  pattern(`resources ${QUOTED} and (${QUOTED})`),
  pattern(`^(${QUOTED}) \\(`),
];
const CONDITION_NAMES = pattern(`the condition (${QUOTED})`);
const REQUIREMENT_NAMES = pattern(`the requirement (${QUOTED})`);

/** The parts that warnings name without quotes. */
const UNQUOTED_PARTS: [RegExp, string][] = [
  [/empty name in the pipeline/u, part("resource", "")],
  [/XR's status\.conditions/u, "XR.status.conditions"],
  [/rejects the XR's status/u, "XR.status"],
  [/ignores the desired XR's|rejects the XR's metadata/u, "XR fields"],
  [/XR's connection detail/u, "XR connection details"],
  [/desired composite resource in an Operation/u, "XR"],
  [/conditions in an Operation|the Status \d/u, "condition"],
  [/drops an object's events|reasons of results|the Severity \d/u, "events"],
  [/ignores output/u, "output"],
];

/** A warning about a missing schema names a kind, and so the resources and requirements of that kind. */
function partsOfKind(text: string, { desired, requirements = {} }): string[] {
  const isNamed = ({ apiVersion, kind } = {}) =>
    text.endsWith("[schema-missing]") &&
    [",", ":"].some((end) => text.includes(` ${apiVersion} ${kind}${end}`));
  return [
    ...Object.entries(desired.resources)
      .filter(([, { resource }]) => isNamed(resource))
      .map(([name]) => part("resource", name)),
    ...Object.values(requirements)
      .flatMap((selectors) => Object.entries(selectors))
      .filter(([, selector]) => isNamed(selector))
      .map(([name]) => part("requirement", name)),
  ];
}

/** The prefixes of the differences that these warnings predict. */
export function warnedParts(warnings: string[], response): string[] {
  return warnings.flatMap((text) => [
    ...partsOfKind(text, response),
    ...RESOURCE_NAMES.flatMap((names) => namesIn(text, names)).map((name) =>
      part("resource", name),
    ),
    ...namesIn(text, CONDITION_NAMES).map((name) => part("condition", name)),
    ...namesIn(text, REQUIREMENT_NAMES).map((name) =>
      part("requirement", name),
    ),
    ...UNQUOTED_PARTS.filter(([words]) => words.test(text)).map(
      ([, name]) => name,
    ),
  ]);
}

/**
 * Crossplane's composer (composition_functions.go) works in this order:
 *
 * 1. `prepare`: it runs the pipeline and names the resources. A failure changes nothing.
 * 2. `reference`: it deletes the omitted resources, and then replaces the references.
 * 3. `apply`: it applies the resources in random order. It continues after an invalid one, and
 *    stops at any other error.
 * 4. `status`: it applies the XR's status, and only then records conditions, events and
 *    connection details.
 */
interface Failure {
  message: string;
  stage: "prepare" | "reference" | "apply" | "status" | "complete";
  /** Whether warnings name the parts that caused it. */
  isPredicted: boolean;
  /** The parts that Crossplane has not reached, apart from resources. */
  skipped: string[];
}

const XR_PARTS = ["XR", "condition", "events"];
const SKIPPED = {
  prepare: [...XR_PARTS, "output", "references"],
  reference: [...XR_PARTS, "references"],
  apply: XR_PARTS,
  status: XR_PARTS,
  complete: [part("condition", "Synced")],
};
/** An Operation records events and output before it applies anything. */
const SKIPPED_BY_OPERATION = [
  "references",
  part("condition", "Succeeded"),
  part("condition", "Synced"),
];

/** @param warned the result of `warnedParts` */
export function failureOf(state: State, warned: string[]): Failure | null {
  const { events, isStuck, owner } = state;
  const isOperation = owner.kind === "Operation";
  const result = conditionOf(owner, isOperation ? "Succeeded" : "Synced");
  if (result?.status === "True" && !isStuck) return null;

  // The conditions of a failed Operation do not have the error.
  const message = isOperation
    ? events.map((event) => event.message).join("; ")
    : (result.message ?? "Crossplane retries without a status");
  const names = (prefix: string) =>
    warned.some((one) => one.startsWith(prefix));
  const [stage, isPredicted] = isStuck
    ? silentCause(names)
    : reportedCause(message, names);
  const skipped =
    isOperation && stage === "apply" ? SKIPPED_BY_OPERATION : SKIPPED[stage];
  return { message, stage, isPredicted, skipped };
}

/** Whether a warning names a part with this prefix. */
type Names = (prefix: string) => boolean;
type Cause = [stage: Failure["stage"], isPredicted: boolean];

const namesXr = (names: Names) => names("XR.status") || names("XR fields");

/** Crossplane reports no conflict, and waits for minutes for the cache of a required kind that does not exist. */
function silentCause(names: Names): Cause {
  if (names("requirement ")) return ["prepare", true];
  return namesXr(names) ? ["status", true] : ["apply", names("resource ")];
}

function reportedCause(message: string, names: Names): Cause {
  const [, unsynced] = /^Unsynced resources: (.*)/su.exec(message) ?? [];
  if (unsynced !== undefined) {
    const listed = unsynced
      .replace(/, and \d+ more$/u, "")
      .split(/, (?:and )?/u);
    return ["complete", listed.every((name) => names(part("resource", name)))];
  }
  if (message.includes("cannot apply composite resource status"))
    return ["status", namesXr(names)];
  if (message.includes("cannot update composed resource references"))
    return ["reference", names("resource ")];
  // This message replaces that of an invalid status, and of an invalid reference.
  if (message.includes("some resources were invalid"))
    return namesXr(names)
      ? ["status", true]
      : ["reference", names("resource ")];
  const [, requirement] = /fetching \w+ for (.*?): /u.exec(message) ?? [];
  if (requirement !== undefined)
    return ["prepare", names(part("requirement", requirement))];

  const [name] = namesIn(message, pattern(`composed resource (${QUOTED})`));
  const cause = name === undefined ? "resource " : part("resource", name);
  return APPLY_ERRORS.some((error) => error.test(message))
    ? ["apply", names(cause)]
    : ["prepare", name !== undefined && names(cause)];
}

const APPLY_ERRORS = [
  new RegExp(`cannot apply composed resource ${QUOTED}: `, "u"),
  // The second reconcile cannot read what the first has referenced, and its error replaces the first's.
  /cannot get existing composed resources/u,
  // An Operation does not say which resource it is.
  /cannot (?:apply|load) desired resource/u,
];
