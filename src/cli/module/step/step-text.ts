import { printable } from "../../../common/errors.js";
import { writeYaml } from "../../files/yaml/write-yaml.js";
import { configLines } from "./config-lines.js";
import {
  credentialObject,
  type ModuleStep,
  stepObject,
  type StepCredential,
} from "./module-step.js";
import { commented, indented, linesOf } from "./text-lines.js";

const MAX_TEXT_CHARS = 1_000;

/**
 * Formats the step as YAML for a Composition's `pipeline`. Operator rules and optional fields are
 * comments.
 */
export function stepText(step: ModuleStep): string {
  const { functionRef, input, step: name } = stepObject(step);
  const { apiVersion, kind, module, responseCache } = input;
  const start = {
    step: name,
    functionRef,
    input: { apiVersion, kind, module },
  };
  const [first = "", ...more] = [
    // This YAML ends with the `module` field, so the following lines can add fields under it.
    ...linesOf(writeYaml(start, "given")),
    ...(step.from === null
      ? indented(6, pullLines(step))
      : indented(2, hookLines(step.from, step.ref))),
    ...indented(2, policyLines(step)),
    ...indented(2, responseCache ? linesOf(writeYaml({ responseCache })) : []),
    ...indented(2, fieldLines(step)),
    ...credentialLines(step),
  ];
  const lines = [`- ${first}`, ...indented(2, more), ...operatorLines(step)];
  return lines.map((line) => `${line}\n`).join("");
}

function pullLines({
  hasPullSecret,
  pullCredential: { name },
}: ModuleStep): readonly string[] {
  if (hasPullSecret) return [];
  return commented([
    `credentials: ${name} # for a private registry, with the credential below`,
  ]);
}

function hookLines(from: string, ref: string): readonly string[] {
  return [
    ...commented([
      printable(
        `The XR chooses this module with ${from}: { ref: "${ref}" }`,
        2 * MAX_TEXT_CHARS,
      ),
    ]),
    "profile: restricted",
  ];
}

function policyLines({ compositionPolicy }: ModuleStep): readonly string[] {
  return [
    "# Permits what the module's manifest declares and forbids other capabilities.",
    ...linesOf(writeYaml({ compositionPolicy })),
  ];
}

function fieldLines({
  configFields,
  configProblem,
}: ModuleStep): readonly string[] {
  if (configFields === null) return [];
  return [
    "# From the module's schema; `module inspect --schema` prints all of it.",
    ...(configProblem === null
      ? []
      : [
          `# This config does not satisfy the schema: ${printable(configProblem, MAX_TEXT_CHARS)}`,
        ]),
    ...configLines(configFields),
  ];
}

function credentialLines({
  credentials,
  from,
  hasPullSecret,
  pullCredential,
}: ModuleStep): readonly string[] {
  const pullItem = itemLines(pullCredential);
  // In a tenant hook, the XR chooses the pull credential, which needs a spendCredential rule.
  const toPull =
    from !== null
      ? []
      : [
          "# Pull credential; the module never receives it.",
          ...(hasPullSecret ? pullItem : commented(pullItem)),
        ];
  if (credentials.length === 0 && !hasPullSecret)
    return from !== null
      ? []
      : [...commented(["credentials:"]), ...indented(2, toPull)];
  const own = credentials.flatMap((credential) => {
    const { keys } = credential;
    const needs = `The module needs ${keys.length === 1 ? "this key" : "these keys"} of the Secret: ${keys.join(", ")}`;
    return [
      ...(keys.length === 0
        ? []
        : commented([printable(needs, MAX_TEXT_CHARS)])),
      ...itemLines(credential),
    ];
  });
  return ["credentials:", ...indented(2, [...own, ...toPull])];
}

function itemLines(credential: StepCredential): readonly string[] {
  const [first = "", ...more] = linesOf(
    writeYaml(credentialObject(credential), "given"),
  );
  return [`- ${first}`, ...indented(2, more)];
}

function operatorLines({ operatorPolicy }: ModuleStep): readonly string[] {
  return commented(
    operatorPolicy === null
      ? ["The module requires nothing: the operator has nothing to grant."]
      : [
          "The operator's policy (--sandbox-policy-file) must permit what the module requires:",
          "",
          ...linesOf(operatorPolicy),
        ],
  );
}
