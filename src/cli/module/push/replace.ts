/** `--replace` switches a function's steps to the published module. */
import { isDeepStrictEqual } from "node:util";

import type { JsonObject } from "@bufbuild/protobuf";

import {
  AdmissionError,
  checkRuntimeAndConfig,
  type ModuleManifest,
} from "../../../admission/index.js";
import { escaped, listed, quoted } from "../../../common/errors.js";
import type { Digest, OciReference } from "../../../common/ports.js";
import { warningText } from "../../common/diagnostics.js";
import { envFields } from "../../common/env-option.js";
import type { Print } from "../../common/exit-code.js";
import type { Pair } from "../../common/options.js";
import { pinnedText } from "../../common/references.js";
import { readInputs } from "../../files/directories/input-files.js";
import { INPUTS } from "../../files/directories/wanted.js";
import { FileError } from "../../files/error.js";
import { withFlagPrefix } from "../../files/flag-prefix.js";
import { objectOrEmpty, textOrEmpty } from "../../files/objects/fields.js";
import { isWasmInput } from "../../files/objects/steps.js";
import { requireWritable } from "../../files/output-file.js";
import { fileLabel, refuseStdin } from "../../files/stdin.js";
import { applyWarnings } from "../../pin/apply-warnings.js";
import {
  commandLine,
  exportEdit,
  overwriteWarning,
} from "../../pin/export-patches.js";
import { isExport, PATCHES_SUFFIX } from "../../pin/exports.js";
import {
  readTextFile,
  replaceTexts,
  requireReplaceable,
  type TextFile,
} from "../../pin/text-file.js";
import { matchesFunction } from "../../pipeline/functions.js";
import { compositionPolicyFor } from "../shared/composition-policy.js";
import { requiredCredentials } from "../shared/grant-rules.js";
import {
  pullCredentialName,
  pullCredentialOf,
  type SecretReference,
} from "../shared/pull-secret.js";
import {
  secretEnvProblem,
  switchWarnings,
  withheldProblem,
} from "../shared/switch-warnings.js";
import {
  literalVariables,
  switchedInput,
  unknownFunctionText,
} from "../shared/switched-input.js";
import { moduleObject } from "../shared/yaml-snippets.js";
import { credentialObject, credentialsExample } from "../step/module-step.js";
import { isHelmTemplate } from "./helm-template.js";
import { overlayWarnings } from "./overlays.js";
import type { StepChange } from "./step-edits.js";
import { beforeFileOf, switchFilesOf } from "./switch-export.js";
import {
  readStepsFile,
  type StepsFile,
  switchedText,
  type WrittenStep,
} from "./switch-file.js";

export interface ReplaceOptions {
  readonly pin: readonly string[];
  readonly replace: string;
  readonly functionName: string;
  readonly pullSecret?: SecretReference;
  readonly env?: readonly Pair[];
  readonly exclude?: readonly string[];
}

export interface Replacement extends ReplaceOptions {
  readonly ref: OciReference;
  /** Each has only the steps to switch. */
  readonly files: readonly (StepsFile & TextFile)[];
  /** The steps that an earlier run has switched. */
  readonly switched: readonly WrittenStep[];
  /** The files that came from `kubectl get`. */
  readonly exports: ReadonlySet<TextFile>;
}

const FLAG = "--pin";
const NEW_MANIFEST =
  "If wasmfn.yaml has changed, restore the Composition and switch it again";
const NEW_VERSION = `To publish a new version, change the tag in the step, in Git or in a new export, and omit --replace. ${NEW_MANIFEST}`;
/** Stands for the digest until the module is published. */
const ANY_DIGEST: Digest = `sha256:${"0".repeat(64)}`;

/**
 * Finds the steps, and checks that their files are writable.
 * @throws FileError
 */
export async function findReplacement(
  ref: OciReference,
  options: ReplaceOptions,
  print: Print,
): Promise<Replacement> {
  refuseStdin(FLAG, options.pin);
  const all = await withFlagPrefix(FLAG, () => readFiles(options, print));
  const steps = all.flatMap((file) => file.steps);
  const isReplaced = (step: WrittenStep) =>
    matchesFunction(options.replace, step.functionName);
  const files = all
    .map((file) => ({ ...file, steps: file.steps.filter(isReplaced) }))
    .filter((file) => file.steps.length > 0);
  const switched = steps.filter((step) => usesReference(step, ref));
  if (files.length + switched.length === 0)
    throw refusal(noStepText(options.replace, steps, ref));
  const converted = steps
    .filter(isReplaced)
    .find(({ input }) => isWasmInput(input));
  if (converted !== undefined)
    throw refusal(
      `${converted.where} runs a module already, expected the name of a container's function. ${NEW_VERSION}`,
    );
  const values = (options.env ?? []).map(([, value]) => value).join();
  for (const { name, path, text } of files)
    if ([name, path].some((file) => isHelmTemplate(file, text + values)))
      throw refusal(
        `${fileLabel(name)} is a Helm template, and an edit can change what it renders: switch the output of helm template, and copy the new step into the chart`,
      );
  await requireReplaceable(files, FLAG);
  const exports = new Set<TextFile>();
  for (const file of files) {
    if (!(await isExport(file.name, file.text))) continue;
    await requireWritable(beforeFileOf(file.name, options.replace));
    exports.add(file);
  }
  return { ...options, exports, files, ref, switched };
}

/**
 * Checks, before anything is published, that the steps can be written without a secret and that the
 * runtime accepts them.
 * @param admit throws for an invalid Input
 * @throws FileError file-invalid
 */
export function checkReplacement(
  replacement: Replacement,
  manifest: ModuleManifest | null,
  admit: (input: JsonObject) => void,
): void {
  const { env = [], exports, files, functionName, ref, switched } = replacement;
  const secretProblem = secretEnvProblem(env, manifest);
  if (secretProblem !== null) throw refusal(secretProblem);
  const changeOf = changeFactory(replacement, manifest, ANY_DIGEST);
  for (const step of files.flatMap((file) => file.steps)) {
    try {
      admit(changeOf(step).input);
      if (manifest !== null)
        checkRuntimeAndConfig(
          manifest,
          ref.text,
          () => step.input ?? undefined,
        );
    } catch (thrown) {
      if (!(thrown instanceof AdmissionError)) throw thrown;
      throw refusal(`${step.where}: ${thrown.message}`);
    }
  }
  for (const file of files) {
    for (const step of file.steps) {
      if (manifest !== null)
        requireCredentials(step, manifest, exports.has(file));
      const problem = withheldProblem(step, manifest);
      if (problem !== null) throw refusal(problem);
    }
    switchedText(file, functionName, changeOf);
  }
  for (const step of switched) {
    if (files.length === 0)
      requireVariables(step, literalVariables(env, manifest));
    if (replacement.pullSecret !== undefined)
      requirePullSecret(step, replacement.pullSecret);
  }
}

/** Whether a step will pull the module without a credential of its own. */
export function lacksPullCredential({
  files,
  pullSecret,
  switched,
}: Replacement): boolean {
  if (pullSecret !== undefined) return false;
  return (
    files.length > 0 ||
    switched.some(({ input }) => pullCredentialOf(input ?? {}) === "")
  );
}

/** @throws FileError if a file has changed since it was read; none is written in that case */
export async function writeReplacement(
  replacement: Replacement,
  manifest: ModuleManifest | null,
  digest: Digest,
  print: Print,
): Promise<void> {
  const { env = [], exports, files, functionName, replace } = replacement;
  for (const { input, where } of replacement.switched)
    if (input?.["compositionPolicy"] !== compositionPolicyFor(manifest))
      print(
        warningText(
          `${where} is switched already, and keeps a compositionPolicy that differs from the one for this module. ${NEW_MANIFEST}`,
        ),
      );
  if (files.length === 0) {
    print(
      `no step calls ${quoted(replace)} any more; for an export, use the patches of the earlier run in <file>${PATCHES_SUFFIX}`,
    );
    return;
  }
  const changeOf = changeFactory(replacement, manifest, digest);
  const rewritten = files.map((file) => ({
    file,
    text: switchedText(file, functionName, changeOf),
  }));
  const edits = rewritten
    .filter(({ file }) => exports.has(file))
    .map(({ file, text }) => exportEdit(file, text));
  const { beforeFiles, rollbacks, switches } = await switchFilesOf(
    edits,
    replace,
  );
  await replaceTexts(rewritten, FLAG, [
    ...beforeFiles,
    ...switches,
    ...rollbacks,
  ]);
  const names = literalVariables(env, manifest).map(([name]) => name);
  for (const { input, where } of files.flatMap((file) => file.steps)) {
    const changes = [
      `switched from ${escaped(replace)} to ${functionName}`,
      "added the module and its compositionPolicy",
      ...(replacement.pullSecret === undefined
        ? []
        : [`added the pull Secret ${secretText(replacement.pullSecret)}`]),
      ...(names.length === 0
        ? []
        : [`set ${listed(names)} in env, as plain text`]),
      ...(input === null ? [] : ["moved its input to config"]),
    ];
    print(`${where}: ${changes.join("; ")}`);
  }
  for (const warning of await warningsFor(replacement, manifest))
    print(warningText(warning));
  if (edits.length === 0) return;
  for (const edit of edits) print(warningText(overwriteWarning(edit)));
  print(
    `to switch the exported steps, without your own edits of the file, run: ${commandLine(switches)}`,
  );
  print(`to roll back, run: ${commandLine(rollbacks)}`);
}

async function warningsFor(
  { env = [], exclude = [], files, pin }: Replacement,
  manifest: ModuleManifest | null,
): Promise<string[]> {
  const allSteps = files.flatMap(({ steps }) => steps);
  const warnings = [
    ...switchWarnings(allSteps, manifest, env),
    ...(await overlayWarnings(files, pin, exclude)),
  ];
  for (const { name, steps } of files) {
    const objects = steps.map(({ container }) => container);
    warnings.push(...applyWarnings(name, objects));
  }
  return warnings;
}

async function readFiles(
  { exclude = [], pin }: ReplaceOptions,
  note: Print,
): Promise<(StepsFile & TextFile)[]> {
  const onUnread = (file: string, reason: string): never => {
    throw new FileError(
      "file-invalid",
      `${fileLabel(file)} ${reason}, or skip it with --exclude`,
    );
  };
  const files = await readInputs(
    pin,
    { ...INPUTS, label: "a step" },
    { exclude, note, onUnread },
    async (name) => {
      const file = await readTextFile(name);
      return [{ ...file, ...readStepsFile(name, file.text) }];
    },
  );
  // Several paths may name one file.
  return [...new Map(files.map((file) => [file.path, file])).values()];
}

function noStepText(
  name: string,
  steps: readonly WrittenStep[],
  ref: OciReference,
): string {
  const modules = steps.filter(({ input }) => isWasmInput(input));
  const own = modules.find((step) =>
    referenceOf(step).includes(`/${ref.repository}:`),
  );
  if (own !== undefined)
    return `${own.where} is switched already. ${NEW_VERSION}`;
  const text = unknownFunctionText(name, steps);
  return modules.length === 0
    ? text
    : `${text}. Its step may be switched already. ${NEW_VERSION}`;
}

/** The step's reference without its digest, or "". */
function referenceOf({ input }: WrittenStep): string {
  const { oci } = objectOrEmpty(input?.["module"]);
  return textOrEmpty(objectOrEmpty(oci)["ref"]).split("@")[0] ?? "";
}

function usesReference(step: WrittenStep, ref: OciReference): boolean {
  return `${referenceOf(step)}@${ANY_DIGEST}` === pinnedText(ref, ANY_DIGEST);
}

function changeFactory(
  { env, pullSecret, ref }: Replacement,
  manifest: ModuleManifest | null,
  digest: Digest,
): (step: WrittenStep) => StepChange {
  return (step) => {
    const own = credentialEntries(step);
    const pull = pullSecret && {
      name: pullCredentialName(own.map(({ name }) => textOrEmpty(name))),
      secret: pullSecret,
    };
    const source = moduleObject(pinnedText(ref, digest), pull?.name);
    return {
      input: switchedInput(step.input, { manifest, source }, env),
      ...(pull && { credentials: [...own, credentialObject(pull)] }),
    };
  };
}

/** Includes those with `source: None`, because Crossplane requires distinct names of all. */
function credentialEntries({ object }: WrittenStep): JsonObject[] {
  const { credentials } = object;
  return Array.isArray(credentials) ? credentials.map(objectOrEmpty) : [];
}

/** Only the user knows the name of the Secret, so a missing credential is not added. */
function requireCredentials(
  { credentials, where }: WrittenStep,
  manifest: ModuleManifest,
  isExported: boolean,
): void {
  const missing = requiredCredentials(manifest).filter(
    (name) => !credentials.has(name),
  );
  if (missing.length === 0) return;
  // The patch for an export tests the step, so it is refused if only the file was edited.
  const action = isExported
    ? "add it in the cluster and export again"
    : "add it";
  throw refusal(
    `${where} lacks a credential that the module requires: ${action}, with the name of your Secret, as in ${credentialsExample(missing)}`,
  );
}

/** A second run must not seem to have applied a new variable. */
function requireVariables(
  { input, where }: WrittenStep,
  variables: readonly Pair[],
): void {
  const written = [input?.["env"]].flat();
  for (const variable of variables)
    if (
      !written.some((one) =>
        isDeepStrictEqual({ env: [one] }, envFields([variable])),
      )
    )
      throw refusal(
        `${where} is switched already, without this value of ${variable[0]}: edit its env`,
      );
}

/** A second run must not seem to have added the pull Secret. */
function requirePullSecret(step: WrittenStep, secret: SecretReference): void {
  const name = pullCredentialOf(step.input ?? {});
  const entry = credentialEntries(step).find((one) => one["name"] === name);
  if (isDeepStrictEqual(entry?.["secretRef"], secret)) return;
  throw refusal(
    `${step.where} is switched already, without --pull-secret ${secretText(secret)}: restore the Composition and switch it again`,
  );
}

function secretText({ name, namespace }: SecretReference): string {
  return `${namespace}/${name}`;
}

function refusal(problem: string): FileError {
  return new FileError(
    "file-invalid",
    `--replace: ${problem}; nothing was published`,
  );
}
