import type { JsonObject } from "@bufbuild/protobuf";

import type { ProfileName } from "../../../admission/index.js";
import type { RunFunctionRequest } from "../../../gen/run_function_pb.js";
import { FileError } from "../../files/error.js";
import {
  type KubernetesObject,
  parseManifest,
} from "../../files/objects/kubernetes-object.js";
import { withFlagPrefix } from "../../files/flag-prefix.js";
import {
  onlyObject,
  readRequestFile,
} from "../../files/requests/request-file.js";
import { isWasmInput } from "../../files/objects/steps.js";
import { readFileText } from "../../files/text.js";
import type { Step } from "../../pipeline/composition.js";
import { inputsOf } from "../../pipeline/inputs.js";
import { firstRequest } from "../../pipeline/pipeline.js";
import { exportedXr, readXr } from "../../pipeline/read-xr.js";
import {
  readRequestFiles,
  type RequestFiles,
} from "../../pipeline/request-files.js";
import type { RequestOptions } from "../../pipeline/request-options.js";
import type { Pool } from "../../pipeline/requirements.js";
import { credentialsByName } from "../../pipeline/secrets.js";
import { idleXr } from "../../crossplane/xr/stored-xr.js";
import { isDeleting } from "../../crossplane/xr/deletion.js";
import type { Diagnostics } from "../../common/diagnostics.js";
import { envFields } from "../../common/env-option.js";
import type { Pair } from "../../common/options.js";
import type { Reconcile } from "../../crossplane/reconcile.js";
import { warnAboutXr } from "../../crossplane/warnings/inputs.js";
import {
  type KindOptions,
  type KnownKinds,
  readKinds,
} from "../../pipeline/known-kinds.js";
import { reconcileOf } from "../../pipeline/request-reconcile.js";

/** The options that describe the module's request. */
export interface RunRequestOptions extends RequestOptions, KindOptions {
  readonly xr?: string;
  readonly config?: string;
  readonly env?: readonly Pair[];
  /** The file of a complete request, recorded or hand-written. */
  readonly request?: string;
  readonly profile?: ProfileName;
  readonly namePrefix?: string;
  /** The path of a Cedar file. */
  readonly compositionPolicy?: string;
}

/** A request, and what is known about the cluster that would send it. */
export interface ModuleRequest {
  readonly request: RunFunctionRequest;
  /** The resources that the module can require. */
  readonly pool: Pool;
  readonly reconcile: Reconcile;
  readonly kinds: KnownKinds;
  /** Whether the XR is a placeholder, because no option gave one. */
  readonly isPlaceholder: boolean;
}

/** The name of the module's step in messages. */
export const STEP_NAME = "run";

/**
 * The default policy for the restricted profile, under which a step without a policy is denied
 * every change.
 */
const ADD_ONLY_POLICY =
  '@unconfined permit (principal, action == Action::"composeResource", resource) when { context.change == "add" };';

/**
 * Builds the request that the options describe.
 * @param module the Input's `module` field, unless `--request` has its own
 * @throws FileError file-unreadable, file-invalid
 */
export async function readRequest(
  module: JsonObject,
  options: RunRequestOptions,
  diagnostics: Diagnostics,
): Promise<ModuleRequest> {
  const files = await readRequestFiles(options, diagnostics, [
    options.xr,
    options.config,
    options.request,
    ...(options.crds ?? []),
  ]);
  const { compositionPolicy: policyFile, env, namePrefix, profile } = options;
  const input = {
    apiVersion: "wasm.fn.crossplane.io/v1",
    kind: "Input",
    ...envFields(env),
    ...(profile !== undefined && { profile }),
    ...(namePrefix !== undefined && { namePrefix }),
    ...(policyFile !== undefined && {
      compositionPolicy: await withFlagPrefix("--composition-policy", () =>
        readFileText(policyFile),
      ),
    }),
  };
  const { request, reconcile } = await (options.request === undefined
    ? buildRequest({ ...input, module }, options, files)
    : replayRequest(options.request, files));
  request.input = { module, ...asWasmInput(request.input), ...input };
  if (profile !== undefined && !("compositionPolicy" in request.input)) {
    request.input["compositionPolicy"] = ADD_ONLY_POLICY;
    diagnostics.note(
      "--profile: assuming a policy that permits only adding resources; pass the step's with --composition-policy",
    );
  }
  for (const [name, credential] of credentialsByName(files.credentials))
    request.credentials[name] = credential;
  return {
    request,
    reconcile,
    pool: { ...files.pool, keepsGiven: true },
    kinds: await readKinds(options, files),
    isPlaceholder: (options.xr ?? options.request) === undefined,
  };
}

type RequestAndState = Pick<ModuleRequest, "request" | "reconcile">;

async function replayRequest(
  file: string,
  files: RequestFiles,
): Promise<RequestAndState> {
  const given = await readRequestFile(file, files.pool.diagnostics);
  return { request: given.request, reconcile: reconcileOf(given, files) };
}

/** The input of another function becomes the `config` of its converted module, as in a migration. */
function asWasmInput(input: JsonObject = {}): JsonObject {
  const isOther = "apiVersion" in input && !isWasmInput(input);
  return isOther ? { config: input } : input;
}

/** Builds the request as `render` does for a one-step pipeline. */
async function buildRequest(
  input: JsonObject,
  { config: configText, profile, xr: file, xrName }: RunRequestOptions,
  files: RequestFiles,
): Promise<RequestAndState> {
  const { definition, pool } = files;
  if (file === undefined && (xrName !== undefined || definition !== null))
    throw new FileError("file-invalid", "--xr-name and --xrd need --xr");
  const xr =
    file === undefined
      ? exportedXr(placeholderXr(profile !== undefined), files)
      : await withFlagPrefix("--xr", () => readXr(file, xrName, files));
  const config = await readConfig(configText);
  const step: Step = {
    name: STEP_NAME,
    functionName: "",
    credentials: [],
    input: { ...input, ...(config !== null && { config }) },
    requiredResources: new Map(),
    requiredSchemas: new Map(),
  };
  const inputs = inputsOf(xr, { composition: null, steps: [step] }, files);
  warnAboutXr(inputs.xr, pool.diagnostics);
  const idle = idleXr(inputs);
  if (idle !== null)
    pool.diagnostics.note(
      `${idle.reason}: Crossplane would not run the module for it`,
    );
  if (idle !== null && isDeleting(inputs.xr.object) && !inputs.isLegacy)
    pool.diagnostics.note(
      "to preview deletionPolicy: Pipeline, use render, or set status.crossplane.deletionPolicy in the XR",
    );
  return { request: firstRequest(inputs, step), reconcile: inputs };
}

/**
 * A placeholder XR.
 * @param isNamespaced needed by a restricted module, which can add resources only in a namespace
 */
function placeholderXr(isNamespaced: boolean): KubernetesObject {
  return parseManifest({
    where: "the composite resource",
    value: {
      apiVersion: "example.org/v1",
      kind: "XExample",
      metadata: {
        name: "example",
        ...(isNamespaced && { namespace: "default" }),
      },
      spec: {},
    },
  });
}

async function readConfig(
  text: string | undefined,
): Promise<JsonObject | null> {
  if (text === undefined) return null;
  const yaml = isInline(text)
    ? text
    : await withFlagPrefix("--config", () => readFileText(text));
  return onlyObject(yaml, isInline(text) ? "--config" : text);
}

/** Whether `--config` is inline YAML instead of a file path. */
export function isInline(text: string): boolean {
  return text.trimStart().startsWith("{");
}
