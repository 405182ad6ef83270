import type { JsonObject, JsonValue } from "@bufbuild/protobuf";

import { escaped, listed } from "../../common/errors.js";
import type { Diagnostics } from "../common/diagnostics.js";
import { FileError } from "../files/error.js";
import {
  type KubernetesObject,
  readFiles,
  readObject,
} from "../files/kubernetes-object.js";
import { withFlagPrefix } from "../files/flag-prefix.js";
import { readFileText, yamlFiles } from "../files/text.js";
import { findUnreadFiles } from "../files/unread-files.js";
import { readYaml } from "../files/yaml.js";
import type { FindKind } from "../crossplane/kinds.js";
import type { Gap } from "../crossplane/observed.js";
import { asStored, withoutDuplicates } from "./object-store.js";
import {
  hasObserved,
  requestFiles,
  type RequestOptions,
  type XrOptions,
} from "./request-options.js";
import type { Pool } from "./requirements.js";
import { readSchemas } from "./schemas.js";
import { requireSecrets, secretsByName } from "./secrets.js";

/** The content of the files that {@link RequestOptions} name. */
export interface RequestFiles {
  /** The XRD. */
  readonly definition: KubernetesObject | null;
  /** Null without `--observed-resources`. */
  readonly observed: readonly KubernetesObject[] | null;
  /** The objects of all files. */
  readonly pool: Pool;
  /** Looks up a kind in `--required-schemas`. */
  readonly findOpenApiKind: FindKind;
  readonly context: JsonObject;
  /** The Secrets from `--function-credentials`. */
  readonly credentials: readonly KubernetesObject[];
  /** The Secrets in any of the files, by `namespace/name`. */
  readonly secrets: ReadonlyMap<string, KubernetesObject>;
  /** About the files in the directories of resources that were not read. */
  readonly gaps: readonly Gap[];
}

/**
 * Reads the files that the options name. Each is read only once, because it may be a pipe.
 * @param diagnostics receives warnings, including later ones while a function runs
 * @throws FileError file-unreadable, file-invalid
 */
export async function readRequestFiles(
  options: RequestOptions,
  diagnostics: Diagnostics,
): Promise<RequestFiles> {
  const read = (flag: string, locations: readonly string[] = []) =>
    withFlagPrefix(flag, () => readAll(flag, locations, diagnostics));
  const definition = await readDefinition(options);
  const observed = withoutDuplicates(
    [
      ...(await read("--observed-resources", options.observedResources)),
      ...(await read("--observed", options.observed)),
    ],
    diagnostics,
  );
  const required = [
    ...(await read("--required-resources", options.requiredResources)),
    ...(await read("--extra-resources", options.extraResources)),
  ];
  const { findKind, findSchema } = await readSchemas(
    options.requiredSchemas ?? null,
  );
  const context = await readContext(options, diagnostics);
  const credentials = requireSecrets(
    await read("--function-credentials", options.functionCredentials),
  );
  // Same precedence as in `crossplane render`.
  const resources = withoutDuplicates(
    [...observed, ...required, ...credentials],
    diagnostics,
  );
  return {
    definition,
    observed: hasObserved(options) ? observed : null,
    context,
    credentials,
    findOpenApiKind: findKind,
    pool: { resources, findSchema, diagnostics },
    secrets: secretsByName(resources),
    gaps: await unreadFileGaps(options),
  };
}

async function unreadFileGaps(options: RequestOptions): Promise<Gap[]> {
  const locations = [
    options.observedResources,
    options.observed,
    options.requiredResources,
    options.extraResources,
    options.functionCredentials,
  ].flatMap((paths) => paths ?? []);
  const read = (await Promise.all(locations.map(yamlFiles))).flat();
  const unread = await findUnreadFiles(locations, [
    ...read,
    ...requestFiles(options),
  ]);
  if (unread.length === 0) return [];
  const names = unread.map((file) => escaped(file, 4096));
  const message = `${listed(names, 3)} was not read: only the .yaml and .yml files directly in a directory are, so pass each other path too`;
  return [{ code: "export-incomplete", altersRequest: true, message }];
}

/** @throws FileError file-unreadable, file-invalid */
export async function readDefinition({
  xrd,
}: XrOptions): Promise<KubernetesObject | null> {
  if (xrd === undefined) return null;
  return await withFlagPrefix("--xrd", () => readObject(xrd));
}

async function readAll(
  flag: string,
  locations: readonly string[],
  diagnostics: Diagnostics,
): Promise<KubernetesObject[]> {
  const files = (await Promise.all(locations.map(yamlFiles))).flat();
  const contents = await readFiles(files);
  for (const [index, file] of files.entries())
    if (contents[index]?.length === 0) warnEmpty(flag, file, diagnostics);
  return contents.flat().map(asStored);
}

/** An empty file usually means that an export failed. */
function warnEmpty(flag: string, file: string, diagnostics: Diagnostics): void {
  diagnostics.warn({
    code: "file-empty",
    message: `${flag}: ${escaped(file, 4096)} is empty`,
  });
}

/** For a repeated key, the last value takes precedence, and values take precedence over files. */
async function readContext(
  { context = [], contextFiles = [], contextValues = [] }: RequestOptions,
  diagnostics: Diagnostics,
): Promise<JsonObject> {
  const entries: [string, JsonValue][] = [];
  for (const [key, file] of contextFiles) {
    const value = onlyValue(await readFileText(file), file);
    if (value === null) warnEmpty("--context-files", file, diagnostics);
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
