/** The user's next step: what to export or declare after a failed comparison, and how to publish after a pass. */
import type { ModuleManifest } from "../../../../../admission/index.js";
import { listed } from "../../../../../common/errors.js";
import type { Print } from "../../../../common/exit-code.js";
import type { FoundModule } from "../../../../common/find-module.js";
import { escapeForTerminal } from "../../../../common/guest-log.js";
import type { Pair } from "../../../../common/options.js";
import { kubectlType } from "../../../../crossplane/observed.js";
import type { ResourceReference } from "../../../../crossplane/xr/identity.js";
import type { TypeMeta } from "../../../../files/objects/kubernetes-object.js";
import { STDIN } from "../../../../files/stdin.js";
import { writeYaml } from "../../../../files/yaml/write-yaml.js";
import type { Selector } from "../../../../pipeline/composition.js";
import { EMPTY_MANIFEST } from "../../../shared/composition-policy.js";
import { shellWord } from "../../../shared/shell-word.js";
import { literalVariables } from "../../../shared/switched-input.js";
import { requiresObject } from "../../../shared/yaml-snippets.js";
import { credentialsExample } from "../../../step/module-step.js";
import { linesOf } from "../../../step/text-lines.js";
import type { Options } from "../../inputs/options.js";
import type { ReplacedSteps } from "../../samples.js";
import { labelSelector, type Needs } from "../../needs.js";

/** An instruction, with lines to copy. */
export interface Advice {
  readonly text: string;
  readonly lines: readonly string[];
}

const MAX_COMMANDS = 20;
/** More missing objects are exported by their kinds. */
const MAX_NAMED_OBJECTS = 5;

/** Writes to stderr, so that the report keeps its format. */
export function printAdvice({ lines, text }: Advice, print: Print): void {
  print([text, ...lines].map((line) => escapeForTerminal(line)).join("\n"));
}

/** @param manifest that of the new module */
export function adviceFor(
  needs: readonly Needs[],
  manifest: ModuleManifest | null,
  { allowEgress }: Options,
): Advice[] {
  const advice = [
    ...missingFilesAdvice(needs),
    ...manifestAdvice(needs, manifest),
  ];
  const undeclared = distinct(needs.flatMap((one) => one.undeclared ?? []));
  if (undeclared.length > 0)
    advice.push({
      text: "add the module's credentials to the function's steps, with the names of your Secrets, and pass those with --function-credentials:",
      lines: [credentialsExample(undeclared)],
    });
  if (!allowEgress && needs.some((one) => one.sendsRequests))
    advice.push({
      text: "pass --allow-egress. Both sides then send their HTTP requests at least 48 times, so use a test account",
      lines: [],
    });
  return advice;
}

function missingFilesAdvice(needs: readonly Needs[]): Advice[] {
  const observed = getComposed(
    distinct(needs.flatMap((one) => one.observed ?? [])),
  );
  if (needs.some((one) => one.connectionSecrets))
    observed.push(
      "kubectl get secrets --all-namespaces --field-selector type=connection.crossplane.io/v1alpha1",
    );
  const required = needs.flatMap((one) => one.required ?? []);
  const secrets = needs.flatMap((one) => one.secrets ?? []);
  const commands = {
    "--observed-resources": observed,
    "--required-resources": [
      ...getAll(required.filter(({ kind }) => kind !== "Secret")),
      // A cluster's other Secrets should not end up in a file.
      ...required.filter(({ kind }) => kind === "Secret").map(getSecrets),
    ],
    "--function-credentials": secrets.map(({ secretName, secretNamespace }) =>
      getSecrets({
        namespace: secretNamespace,
        match: { kind: "name", name: secretName },
      }),
    ),
  };
  return Object.entries(commands)
    .filter(([, all]) => all.length > 0)
    .map(([flag, all]) => ({
      text: `save the output of each command, and pass it with ${flag}:`,
      lines: distinct(all)
        .slice(0, MAX_COMMANDS)
        .map((command) => `${command} --output yaml`),
    }));
}

/** Avoids Crossplane's label, which it removes from a resource that it deletes. */
function getComposed(missing: readonly ResourceReference[]): string[] {
  const isSecret = (one: TypeMeta) => kubectlType(one) === "secret";
  const secrets = missing.filter(isSecret);
  const others = missing.filter((one) => !isSecret(one));
  return [
    ...(others.length > MAX_NAMED_OBJECTS
      ? getAll(others)
      : others.map(getOne)),
    // A cluster's other Secrets should not end up in a file.
    ...(secrets.length > MAX_NAMED_OBJECTS
      ? [
          "kubectl get secrets --all-namespaces --selector crossplane.io/composite",
        ]
      : secrets.map(getOne)),
  ];
}

function getOne({ name, namespace, ...type }: ResourceReference): string {
  const scope = namespace === "" ? "" : ` --namespace ${shellWord(namespace)}`;
  return `kubectl get ${operand(kubectlType(type))} ${operand(name)}${scope}`;
}

function getAll(types: readonly TypeMeta[]): string[] {
  if (types.length === 0) return [];
  const names = distinct(types.map(kubectlType)).sort().join(",");
  return [`kubectl get ${operand(names)} --all-namespaces`];
}

function getSecrets({
  match,
  namespace,
}: Pick<Selector, "match" | "namespace">): string {
  const scope =
    namespace === ""
      ? "--all-namespaces"
      : `--namespace ${shellWord(namespace)}`;
  if (match.kind === "name")
    return `kubectl get secret ${operand(match.name)} ${scope}`;
  const labels =
    match.kind === "labels"
      ? ` --selector ${shellWord(labelSelector(match.labels))}`
      : "";
  return `kubectl get secrets ${scope}${labels}`;
}

/** A module chooses this text, which must not become a flag. */
function operand(text: string): string {
  return shellWord(text.replace(/^-+/u, ""));
}

function manifestAdvice(
  needs: readonly Needs[],
  manifest: ModuleManifest | null,
): Advice[] {
  const withheld = distinct(needs.flatMap((one) => one.withheld ?? []));
  const egress = distinct(needs.flatMap((one) => one.egress ?? []));
  if (withheld.length + egress.length === 0) return [];
  const current = (manifest ?? EMPTY_MANIFEST).requires;
  const requires = requiresObject({
    requires: {
      ...current,
      credentials: [...current.credentials, ...withheld],
      egress: [...current.egress, ...egress],
    },
  });
  return [
    {
      text: "put these lines in the wasmfn.yaml beside the function's source, and build again:",
      lines: linesOf(
        writeYaml(
          {
            ...(manifest && { abi: manifest.abi }),
            ...(manifest?.name && { name: manifest.name }),
            requires,
          },
          "given",
        ),
      ),
    },
  ];
}

/** The command that applies the compared edit. */
export function pushAdvice(
  file: string,
  { manifest }: FoundModule,
  { functionName, notCompared }: ReplacedSteps,
  { composition = STDIN, env = [], exclude = [], newManifest }: Options,
): Advice {
  const words = [
    `function-wasm module push ${shellWord(file)} <registry/repository:tag>`,
    ...(newManifest === undefined
      ? []
      : [`--manifest ${shellWord(newManifest)}`]),
    `--pin ${pathWord(composition)}`,
    ...exclude.map((pattern) => `--exclude ${shellWord(pattern)}`),
    `--replace ${shellWord(functionName)}`,
    ...envFlags(env, manifest),
  ];
  const caveat =
    notCompared.length === 0
      ? ""
      : `, including ${listed(notCompared)}, which no XR was compared with`;
  return {
    text: `to publish the module and switch the function's steps${caveat}:`,
    lines: [words.join(" ")],
  };
}

/** Omits the values, which may be secrets. */
export function envFlags(
  env: readonly Pair[],
  manifest: ModuleManifest | null,
): string[] {
  return literalVariables(env, manifest).map(
    ([name]) => `--env ${shellWord(name)}=<value>`,
  );
}

export function pathWord(path: string): string {
  return path === STDIN ? "<file>" : shellWord(path);
}

function distinct<T>(items: readonly T[]): T[] {
  return [
    ...new Map(items.map((item) => [JSON.stringify(item), item])).values(),
  ];
}
