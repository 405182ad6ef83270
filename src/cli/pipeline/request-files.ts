import type { JsonObject, JsonValue } from "@bufbuild/protobuf";

import { escaped } from "../../common/errors.js";
import type { Say } from "../common/exit-code.js";
import { sayOnce } from "../common/say-once.js";
import { FileError } from "../files/error.js";
import {
  type KubernetesObject,
  readObject,
  readObjects,
} from "../files/kubernetes-object.js";
import { namingFlag } from "../files/naming-flag.js";
import { readFileText, yamlFiles } from "../files/text.js";
import { readYaml } from "../files/yaml.js";
import { asStored, withoutDuplicates } from "./object-store.js";
import type { RequestOptions, XrOptions } from "./request-options.js";
import type { Pool } from "./requirements.js";
import { readSchemas } from "./schemas.js";
import { requireSecrets, secretsByName } from "./secrets.js";

/** The content of the files that {@link RequestOptions} name. */
export interface RequestFiles {
  /** The XRD. */
  readonly definition: KubernetesObject | null;
  readonly observed: readonly KubernetesObject[];
  /** Has the objects of all files. */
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
  const once = sayOnce(say);
  const read = (flag: string, locations: readonly string[] = []) =>
    namingFlag(flag, () => readAll(flag, locations, once));
  const definition = await readDefinition(options);
  const observed = withoutDuplicates(
    [
      ...(await read("--observed-resources", options.observedResources)),
      ...(await read("--observed", options.observed)),
    ],
    once,
  );
  const required = [
    ...(await read("--required-resources", options.requiredResources)),
    ...(await read("--extra-resources", options.extraResources)),
  ];
  const findSchema = await readSchemas(options.requiredSchemas ?? null);
  const context = await readContext(options, once);
  const credentials = requireSecrets(
    await read("--function-credentials", options.functionCredentials),
  );
  // In the order of `crossplane render`.
  const resources = withoutDuplicates(
    [...observed, ...required, ...credentials],
    once,
  );
  return {
    ...{ definition, observed, context, credentials },
    pool: { resources, findSchema, say: once },
    secrets: secretsByName(resources),
  };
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
  locations: readonly string[],
  say: Say,
): Promise<KubernetesObject[]> {
  const files = (await Promise.all(locations.map(yamlFiles))).flat();
  const contents = await Promise.all(files.map(readObjects));
  for (const [index, file] of files.entries())
    if (contents[index]?.length === 0) warnEmpty(flag, file, say);
  return contents.flat().map(asStored);
}

/** A failed export leaves an empty file. */
function warnEmpty(flag: string, file: string, say: Say): void {
  say(`warning: ${flag}: ${escaped(file, 4096)} is empty`);
}

/** Of two values with one key the later counts, and a value overrides a file. */
async function readContext(
  { context = [], contextFiles = [], contextValues = [] }: RequestOptions,
  say: Say,
): Promise<JsonObject> {
  const entries: [string, JsonValue][] = [];
  for (const [key, file] of contextFiles) {
    const value = onlyValue(await readFileText(file), file);
    if (value === null) warnEmpty("--context-files", file, say);
    entries.push([key, value]);
  }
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
