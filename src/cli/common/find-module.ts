import { createHash } from "node:crypto";
import { dirname, join } from "node:path";

import {
  AdmissionError,
  type JsonObject,
  type ModuleManifest,
} from "../../admission/index.js";
import { ConfigError } from "../../config/config.js";
import { escaped } from "../../common/errors.js";
import {
  findModuleFile,
  type Loader,
  type ResolvedModule,
} from "../../loader/index.js";
import type {
  ModuleManifestBytes,
  OciReference,
  SignatureRequirement,
} from "../../common/ports.js";
import { readFileText } from "../files/text.js";
import type { Runtime } from "../../runtime/create.js";
import { warningText } from "./error-text.js";
import type { Settings } from "../../runtime/settings.js";
import { exists, MANIFEST_NAME } from "../module/shared/project-files.js";
import { findManifestMismatch } from "../module/shared/stale-manifest.js";
import { isFile, pinnedText, readReferenceArgument } from "./references.js";
import { unboundedScope } from "./scope.js";

/** A module that the command line names. */
export interface FoundModule {
  /** The command-line argument, escaped for messages. */
  readonly name: string;
  /** Null for a file. */
  readonly ref: OciReference | null;
  readonly found: ResolvedModule;
  /** The Input's `module` field to use in requests for this module. */
  readonly source: JsonObject;
  readonly manifest: ModuleManifest | null;
  /** Warnings: the tag's digest or the manifest may be stale, or the signature was not verified. */
  readonly warnings: readonly string[];
}

interface ModuleArgument {
  /** A file or an OCI reference. */
  readonly text: string;
  /** The argument's name in error messages. */
  readonly label: string;
  /** The manifest of a module file. Defaults to the `wasmfn.yaml` in the same directory. */
  readonly manifest?: {
    readonly flag: string;
    readonly file: string | undefined;
  };
}

const scope = unboundedScope();

/**
 * Finds the module that an argument names, and its manifest, once for all requests.
 * @throws ConfigError, FileError, LoaderError; AdmissionError manifest-invalid
 */
export async function findModule(
  { label, manifest: option, text }: ModuleArgument,
  settings: Settings,
  runtime: Runtime,
): Promise<FoundModule> {
  const { admission, loader } = runtime;
  const ref = (await isFile(text))
    ? null
    : await pinIfRequired(
        readReferenceArgument(text, settings),
        settings,
        runtime,
      );
  if (ref !== null && option?.file !== undefined)
    throw new ConfigError(
      "flag-invalid",
      `${option.flag} applies only to a file: an OCI artifact has its own manifest`,
    );
  if (ref === null && settings.signedManifests === "enforce")
    throw new ConfigError(
      "flag-invalid",
      `--signed-manifests=enforce: expected ${label} to be a reference, got the file ${escaped(text, 1_000)}`,
    );
  const { warnings, signature, source } =
    ref === null ? UNCHECKED : await admitReference(ref, settings, runtime);
  const found = await (ref === null
    ? findFile(text, option?.file, settings)
    : resolveReference(ref, signature, loader()));
  const delivered = await found.readModuleManifest(scope);
  const usesDefaultManifest = ref === null && option?.file === undefined;
  const mismatch = usesDefaultManifest
    ? await findManifestMismatch(text)
    : null;
  return {
    name: ref?.text ?? escaped(text, 1_000),
    ref,
    source,
    warnings: [
      ...warnings,
      ...(found.warning === null ? [] : [warningText(found.warning)]),
      ...(mismatch === null ? [] : [mismatch.message]),
    ],
    found: {
      ...found,
      warning: null,
      readModuleManifest: () => Promise.resolve(delivered),
    },
    manifest:
      delivered &&
      admission.readModuleManifest(delivered, found.module.description),
  };
}

/**
 * Pins a bare tag to its digest. The command line accepts bare tags even if Inputs must be pinned.
 */
async function pinIfRequired(
  ref: OciReference,
  settings: Settings,
  { loader }: Runtime,
): Promise<OciReference> {
  if (ref.digest !== null || settings.allowUnpinnedTags) return ref;
  const { imageDigest } = await resolveReference(ref, null, loader());
  return imageDigest === null
    ? ref
    : readReferenceArgument(pinnedText(ref, imageDigest), settings);
}

/** Resolves a reference without step credentials. */
export function resolveReference(
  ref: OciReference,
  signature: SignatureRequirement | null,
  loader: Loader,
): Promise<ResolvedModule> {
  return loader.resolve(
    { type: "OCI", ref, expectedDigest: null, credentials: null },
    { credentialOf: () => null, redirectPolicy: null, signature },
    scope,
  );
}

type Admitted = Pick<FoundModule, "source" | "warnings"> & {
  readonly signature: SignatureRequirement | null;
};

/** A placeholder source that needs no signature. It is never resolved. */
const UNCHECKED: Admitted = {
  source: { type: "Path", path: "module.wasm" },
  signature: null,
  warnings: [],
};

/**
 * Runs the server's admission checks on a reference. If a signature is required and no key is
 * configured, it warns instead of refusing.
 */
async function admitReference(
  ref: OciReference,
  { signedManifests }: Settings,
  { admission, logger }: Runtime,
): Promise<Admitted> {
  const source = { type: "OCI", oci: { ref: ref.text } };
  const input = admission.readInput({
    apiVersion: "wasm.fn.crossplane.io/v1",
    kind: "Input",
    module: source,
  });
  try {
    const chosen = await admission.chooseSource(input, null, logger);
    const signature = chosen.kind === "module" ? chosen.signature : null;
    return { source, signature, warnings: [] };
  } catch (thrown) {
    const lacksKey =
      thrown instanceof AdmissionError &&
      thrown.code === "signature-unverifiable";
    if (!lacksKey || signedManifests === "enforce") throw thrown;
    const warning = `the signature of ${ref.text} was not verified: the operator policy requires one; set --cosign-key or --cosign-trusted-root`;
    return { ...UNCHECKED, warnings: [warning] };
  }
}

async function findFile(
  wasmFile: string,
  manifestFile: string | undefined,
  { maxModuleBytes }: Settings,
): Promise<ResolvedModule> {
  const file = await findModuleFile(wasmFile, maxModuleBytes, scope);
  const defaultManifest = join(dirname(wasmFile), MANIFEST_NAME);
  return {
    module: { ...file, locate: () => Promise.resolve(file) },
    imageDigest: null,
    warning: null,
    async readModuleManifest(): Promise<ModuleManifestBytes | null> {
      if (manifestFile === undefined && !(await exists(defaultManifest)))
        return null;
      return await readManifestBytes(manifestFile ?? defaultManifest);
    },
  };
}

/** @throws FileError file-unreadable, file-invalid */
export async function readManifestBytes(
  file: string,
): Promise<ModuleManifestBytes> {
  const bytes = Buffer.from(await readFileText(file));
  const hex = createHash("sha256").update(bytes).digest("hex");
  return { form: "file", bytes, digest: `sha256:${hex}` };
}
