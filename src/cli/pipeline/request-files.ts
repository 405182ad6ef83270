import type { JsonObject, JsonValue } from "@bufbuild/protobuf";

import { listed } from "../../common/errors.js";
import type { Diagnostics } from "../common/diagnostics.js";
import type { FindKind } from "../crossplane/kinds.js";
import {
  type ExportedKinds,
  exportedKindsOf,
  type Gap,
} from "../crossplane/observed.js";
import { readInputs, type Search } from "../files/directories/input-files.js";
import { RESOURCES, XRDS } from "../files/directories/wanted.js";
import { FileError } from "../files/error.js";
import { withFlagPrefix } from "../files/flag-prefix.js";
import {
  findObjects,
  type KubernetesObject,
  onlyOne,
  readObjects,
} from "../files/objects/kubernetes-object.js";
import { fileLabel, nameOfFile, refuseSecondStdin } from "../files/stdin.js";
import { readFileText } from "../files/text.js";
import { readYaml } from "../files/yaml/yaml.js";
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
  readonly exportedKinds: ExportedKinds;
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
  /** For the command's other files. */
  readonly search: Search;
}

/**
 * Reads the files that the options name. Each is read only once, because it may be a pipe.
 * @param diagnostics receives warnings, including later ones while a function runs
 * @param otherPaths the other files that the command reads
 * @throws FileError file-unreadable, file-invalid
 */
export async function readRequestFiles(
  options: RequestOptions,
  diagnostics: Diagnostics,
  otherPaths: readonly (string | undefined)[],
): Promise<RequestFiles> {
  const named = requestFiles(options);
  const others = [...named, ...otherPaths.filter((one) => one !== undefined)];
  refuseSecondStdin(others);
  const search = {
    exclude: options.exclude ?? [],
    others,
    note: diagnostics.note,
  };
  const unread = new Map<string, string>();
  const read = (flag: string, locations: readonly string[] = []) =>
    withFlagPrefix(flag, () =>
      readAll(flag, locations, diagnostics, {
        ...search,
        onUnread: (file, reason) => unread.set(fileLabel(file), reason),
      }),
    );
  const definition = await readDefinition(options, search);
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
    search,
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
    exportedKinds: exportedKindsOf(observed),
    context,
    credentials,
    findOpenApiKind: findKind,
    pool: { resources, findSchema, diagnostics },
    secrets: secretsByName(resources),
    gaps: unreadFileGaps(unread),
    search,
  };
}

/** @param unread the reason for each file */
function unreadFileGaps(unread: ReadonlyMap<string, string>): Gap[] {
  const [reason] = unread.values();
  if (reason === undefined) return [];
  const message = `${listed(unread.keys(), 3)} ${reason}`;
  return [{ code: "export-incomplete", altersRequest: true, message }];
}

/** @throws FileError file-unreadable, file-invalid */
export async function readDefinition(
  { xrd }: XrOptions,
  search: Search,
): Promise<KubernetesObject | null> {
  if (xrd === undefined) return null;
  return await withFlagPrefix("--xrd", async () =>
    onlyOne(await findObjects(xrd, XRDS, search), xrd),
  );
}

async function readAll(
  flag: string,
  locations: readonly string[],
  diagnostics: Diagnostics,
  search: Search,
): Promise<KubernetesObject[]> {
  return await readInputs(locations, RESOURCES, search, async (file) => {
    const objects = await readObjects(file);
    if (objects.length === 0) warnEmpty(flag, file, diagnostics);
    return objects.map(asStored);
  });
}

/** An empty file usually means that an export failed. */
function warnEmpty(flag: string, file: string, diagnostics: Diagnostics): void {
  diagnostics.warn({
    code: "file-empty",
    message: `${flag}: ${fileLabel(file)} is empty`,
  });
}

/** For a repeated key, the last value takes precedence, and values take precedence over files. */
async function readContext(
  { context = [], contextFiles = [], contextValues = [] }: RequestOptions,
  diagnostics: Diagnostics,
): Promise<JsonObject> {
  const entries: [string, JsonValue][] = [];
  for (const [key, file] of contextFiles) {
    const value = onlyValue(await readFileText(file), nameOfFile(file));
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
