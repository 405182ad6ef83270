import type { JsonObject, JsonValue } from "@bufbuild/protobuf";

import type { Say } from "../common/exit-code.js";
import { sayOnce } from "../common/say-once.js";
import { FileError } from "../files/error.js";
import {
  type KubernetesObject,
  readObject,
  readObjects,
} from "../files/kubernetes-object.js";
import { namingFlag } from "../files/naming-flag.js";
import { readFileText } from "../files/text.js";
import { readYaml } from "../files/yaml.js";
import type { RequestOptions, XrOptions } from "./request-options.js";
import type { Pool } from "./requirements.js";
import { readSchemas } from "./schemas.js";
import { requireSecrets, secretsByName } from "./secrets.js";

/** The content of the files that {@link RequestOptions} name. */
export interface RequestFiles {
  /** The XRD. */
  readonly definition: KubernetesObject | null;
  readonly observed: readonly KubernetesObject[];
  readonly pool: Pool;
  readonly context: JsonObject;
  /** Of `--function-credentials`. */
  readonly credentials: readonly KubernetesObject[];
  /** The Secrets in any of the files, by `namespace/name`. */
  readonly secrets: ReadonlyMap<string, KubernetesObject>;
}

/**
 * Reads each file once: it may be a pipe.
 * @param say receives warnings, also later while a function runs
 * @throws FileError file-unreadable, file-invalid
 */
export async function readRequestFiles(
  options: RequestOptions,
  say: Say,
): Promise<RequestFiles> {
  const files = {
    definition: await readDefinition(options),
    observed: [
      ...(await readAll("--observed-resources", options.observedResources)),
      ...(await readAll("--observed", options.observed)),
    ],
    pool: {
      resources: [
        ...(await readAll("--extra-resources", options.extraResources)),
        ...(await readAll("--required-resources", options.requiredResources)),
      ],
      findSchema: await readSchemas(options.requiredSchemas ?? null),
      say: sayOnce(say),
    },
    context: await readContext(options),
    credentials: requireSecrets(
      await readAll("--function-credentials", options.functionCredentials),
    ),
  };
  const { credentials, observed, pool } = files;
  const all = [...credentials, ...pool.resources, ...observed];
  return { ...files, secrets: secretsByName(all) };
}

/** @throws FileError file-unreadable, file-invalid */
export async function readDefinition({
  xrd,
}: XrOptions): Promise<KubernetesObject | null> {
  if (xrd === undefined) return null;
  return await namingFlag("--xrd", () => readObject(xrd));
}

async function readAll(
  flag: string,
  locations: readonly string[] = [],
): Promise<KubernetesObject[]> {
  const read = () => Promise.all(locations.map(readObjects));
  return (await namingFlag(flag, read)).flat();
}

/** Of two values with one key the later counts, and a value overrides a file. */
async function readContext({
  context = [],
  contextFiles = [],
  contextValues = [],
}: RequestOptions): Promise<JsonObject> {
  const entries: [string, JsonValue][] = [];
  for (const [key, file] of contextFiles)
    entries.push([key, onlyValue(await readFileText(file), file)]);
  for (const [key, value] of contextValues)
    entries.push([key, onlyValue(value, `--context-values ${key}`)]);
  for (const [key, value] of context)
    entries.push([key, onlyValue(value, `--context ${key}`)]);
  return Object.fromEntries(entries);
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
