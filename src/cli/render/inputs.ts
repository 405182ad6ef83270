import type { JsonObject, JsonValue } from "@bufbuild/protobuf";

import { quoted } from "../../common/errors.js";
import { FileError } from "../files/error.js";
import { member, optionalText, path, text, texts } from "../files/fields.js";
import {
  type KubernetesObject,
  readObject,
  readObjects,
} from "../files/kubernetes-object.js";
import { findPipeline } from "../files/pipeline.js";
import { readFileText } from "../files/text.js";
import { readYaml } from "../files/yaml.js";
import {
  chooseComposition,
  readOperation,
  readPipeline,
  type Step,
  type StepCredential,
} from "./composition.js";
import type { Say } from "../common/exit-code.js";
import { isOurs } from "../files/steps.js";
import { type FunctionTargets, readFunctions } from "./functions.js";
import { readXr, type XrLocations } from "./read-xr.js";
import type { Pool } from "./requirements.js";
import { readSchemas } from "./schemas.js";

/** Everything that goes into a pipeline, read and checked. */
export interface RenderInputs {
  /** The composite resource; the Operation where it is one. */
  readonly xr: KubernetesObject;
  /** Whether Crossplane's own fields are among the others of its spec, as in Crossplane 1. */
  readonly isLegacy: boolean;
  readonly isOperation: boolean;
  /** What has the steps: of an Operation that is itself. */
  readonly composition: KubernetesObject;
  readonly steps: readonly Step[];
  /** null = every step calls this function, which runs nowhere yet. */
  readonly targets: FunctionTargets | null;
  /** By the name that the pipeline knows each composed resource by. */
  readonly observed: ReadonlyMap<string, KubernetesObject>;
  readonly pool: Pool;
  readonly context: JsonObject;
  /** The data of the Secret that a step's credential refers to; an optional one may be missing. */
  readonly credentialData: ReadonlyMap<StepCredential, SecretData>;
}

/** What a Secret holds. */
export type SecretData = Readonly<Record<string, Uint8Array>>;

/** Where the inputs are; `null` and an empty list mean that there is none. */
export interface InputLocations extends XrLocations {
  /** Of an Operation the functions, where they are not in `functions`. */
  readonly composition: string;
  readonly functions: string | null;
  /** Annotations that all functions get. */
  readonly functionAnnotations: readonly (readonly [string, string])[];
  readonly target: string | null;
  readonly observedResources: string | null;
  readonly watchedResource: string | null;
  readonly requiredResources: readonly string[];
  readonly requiredSchemas: string | null;
  readonly functionCredentials: string | null;
  /** Key and text; of two with one key, the later counts. */
  readonly contextValues: readonly (readonly [string, string])[];
  /** Key and file; a context value with that key goes before it. */
  readonly contextFiles: readonly (readonly [string, string])[];
}

/** The annotation that says which composed resource of the pipeline an object is. */
export const RESOURCE_NAME_ANNOTATION =
  "crossplane.io/composition-resource-name";

/** What `render` itself prints beside resources: results and the context. */
export const RENDER_API = "render.crossplane.io/v1beta1";

/**
 * Reads the files of a render.
 * @param say is told what is odd, now and while the pipeline runs
 * @throws FileError file-unreadable, file-invalid
 */
export async function readInputs(
  locations: InputLocations,
  say: Say,
): Promise<RenderInputs> {
  const { composition: location, functions } = locations;
  // It may be a pipe, which can be read once.
  const objects = await readObjects(location);
  const { xr, isLegacy } = await readXr(
    locations,
    objects.filter(({ kind }) => kind === "Composition"),
  );
  const pipeline = functions === null ? findPipeline(xr.root, xr) : null;
  const operation = pipeline?.isOperation ? pipeline : null;
  const isOperation = operation !== null;
  const watched = await readWatched(locations, isOperation);
  const composition = isOperation
    ? xr
    : chooseComposition(objects, location, xr);
  const steps = isOperation
    ? readOperation(operation, watched)
    : readPipeline(composition, xr);
  const targets =
    functions === null && !isOperation
      ? targetsWithoutFile(steps, locations.target)
      : readFunctions(
          annotated(
            functions === null ? objects : await readObjects(functions),
            locations,
          ),
          functions ?? location,
          steps.map((step) => step.functionName),
          locations.target,
        );
  const pools = await Promise.all(locations.requiredResources.map(readObjects));
  return {
    xr,
    isLegacy,
    isOperation,
    composition,
    steps,
    targets,
    observed: await readObserved(locations.observedResources, xr),
    pool: {
      resources: [...pools.flat(), ...(watched === null ? [] : [watched])],
      findSchema: await readSchemas(locations.requiredSchemas),
      say,
    },
    context: await readContext(locations),
    credentialData: findCredentials(
      steps,
      await optional(locations.functionCredentials),
    ),
  };
}

/** null = every step calls this function, and nobody says where it runs. */
function targetsWithoutFile(
  steps: readonly Step[],
  target: string | null,
): FunctionTargets | null {
  const names = steps.map(({ functionName }) => functionName);
  if (target !== null) return new Map(names.map((name) => [name, target]));
  const ours = new Set(
    steps
      .filter(({ input }) => isOurs(input ?? undefined))
      .map(({ functionName }) => functionName),
  );
  const other = names.find((name) => !ours.has(name));
  if (other === undefined) return null;
  throw new FileError(
    "file-invalid",
    `the pipeline names the function ${quoted(other)}, which is another one than this: say where it runs, in a file of Functions after the Composition or with --target`,
  );
}

function annotated(
  functions: readonly KubernetesObject[],
  { functionAnnotations }: InputLocations,
): KubernetesObject[] {
  return functions.map((manifest) => ({
    ...manifest,
    annotations: new Map([...manifest.annotations, ...functionAnnotations]),
  }));
}

/** What a WatchOperation watches; an Operation has no observed resources, and a Composition watches none. */
async function readWatched(
  { observedResources, watchedResource }: InputLocations,
  isOperation: boolean,
): Promise<KubernetesObject | null> {
  const [stray, flag, subject] = isOperation
    ? [observedResources, "--observed-resources", "an Operation"]
    : [watchedResource, "--watched-resource", "a composite resource"];
  if (stray !== null) {
    throw new FileError(
      "file-invalid",
      `${flag} is of no use to ${subject}: leave it out`,
    );
  }
  return watchedResource === null ? null : await readObject(watchedResource);
}

async function optional(location: string | null): Promise<KubernetesObject[]> {
  return location === null ? [] : readObjects(location);
}

/**
 * Composed resources that exist already, by their names in the pipeline.
 * @param location null = there are none
 * @throws FileError file-unreadable, file-invalid
 */
export async function readObserved(
  location: string | null,
  xr: KubernetesObject,
): Promise<ReadonlyMap<string, KubernetesObject>> {
  return byResourceName(composedOnly(await optional(location), xr));
}

/** Without what else is in the output of a render, or in what `kubectl get` says of a composite resource. */
function composedOnly(
  manifests: readonly KubernetesObject[],
  xr: KubernetesObject,
): KubernetesObject[] {
  return manifests.filter((manifest) => {
    const { apiVersion, kind, name, namespace } = manifest;
    const isXr =
      apiVersion === xr.apiVersion &&
      kind === xr.kind &&
      name === xr.name &&
      // A file may leave it to kubectl.
      (namespace === xr.namespace || xr.namespace === "");
    return !isXr && apiVersion !== RENDER_API;
  });
}

/**
 * Composed resources by their names in the pipeline.
 * @throws FileError file-invalid
 */
export function byResourceName(
  manifests: readonly KubernetesObject[],
): Map<string, KubernetesObject> {
  const observed = new Map<string, KubernetesObject>();
  for (const manifest of manifests) {
    const field = path(
      manifest.root,
      "metadata",
      "annotations",
      RESOURCE_NAME_ANNOTATION,
    );
    const name = text(field);
    if (observed.has(name)) {
      throw new FileError(
        "file-invalid",
        `${field.where}: two observed resources are named ${quoted(name)}`,
      );
    }
    observed.set(name, manifest);
  }
  return observed;
}

/**
 * The context that a pipeline begins with.
 * @throws FileError file-unreadable, file-invalid
 */
export async function readContext(
  locations: Pick<InputLocations, "contextFiles" | "contextValues">,
): Promise<JsonObject> {
  const context: [string, JsonValue][] = [];
  for (const [key, file] of locations.contextFiles) {
    context.push([key, onlyValue(await readFileText(file), file)]);
  }
  for (const [key, value] of locations.contextValues) {
    context.push([key, onlyValue(value, `--context-values ${key}`)]);
  }
  return Object.fromEntries(context);
}

function onlyValue(yaml: string, source: string): JsonValue {
  const documents = readYaml(yaml, source);
  if (documents.length > 1) {
    throw new FileError(
      "file-invalid",
      `${source}: expected one value, got ${documents.length} documents`,
    );
  }
  return documents[0]?.value ?? null;
}

function findCredentials(
  steps: readonly Step[],
  secrets: readonly KubernetesObject[],
): Map<StepCredential, SecretData> {
  for (const { root, apiVersion, kind } of secrets) {
    if (apiVersion === "v1" && kind === "Secret") continue;
    throw new FileError(
      "file-invalid",
      `${root.where}: expected a v1 Secret, got ${apiVersion} ${kind}`,
    );
  }
  const found = new Map<StepCredential, SecretData>();
  for (const step of steps) {
    for (const credential of step.credentials) {
      const { secretName, secretNamespace } = credential;
      const secret = secrets.find(
        ({ name, namespace }) =>
          name === secretName && namespace === secretNamespace,
      );
      if (secret === undefined && credential.isOptional) continue;
      if (secret === undefined) {
        throw new FileError(
          "file-invalid",
          `the step ${quoted(step.name)} needs the Secret ${quoted(`${secretNamespace}/${secretName}`)}, which is not in the files of --function-credentials`,
        );
      }
      found.set(credential, secretData(secret));
    }
  }
  return found;
}

/** `stringData` goes before `data`, as in a cluster. Values never appear in messages. */
function secretData({ root }: KubernetesObject): SecretData {
  const data = member(root, "data");
  const entries = [...texts(data).keys()].map((key): [string, Uint8Array] => {
    const field = member(data, key);
    const base64 = optionalText(field).replace(/[\r\n]/g, "");
    const bytes = Buffer.from(base64, "base64");
    if (bytes.toString("base64") !== base64) {
      throw new FileError("file-invalid", `${field.where}: expected base64`);
    }
    return [key, bytes];
  });
  const plain = [...texts(member(root, "stringData"))].map(
    ([key, value]): [string, Uint8Array] => [key, Buffer.from(value)],
  );
  return Object.fromEntries([...entries, ...plain]);
}
