import { FIELD_OF_TYPE } from "../common/describe-source.js";
import { quoted } from "../common/errors.js";
import type { ModuleSource, SourceParsers } from "../common/ports.js";
import type { PathSegment } from "./composite.js";
import { AdmissionError } from "./error.js";
import { formatFieldPath, readFieldPath } from "./field-path.js";
import {
  describeWithoutText,
  type Fields,
  invalid,
  invalidAt,
  isName,
  objectField,
  readFields,
  textField,
} from "./fields.js";
import type { JsonValue } from "../util/formats/json.js";
import {
  httpSource,
  ociSource,
  readRawHttpSource,
  readRawOciSource,
  type SourceCeilings,
  nonBlankText,
} from "./source.js";

/** Whether the Input or the XR selects the module. */
export type ModuleChoice =
  /** The Input names the module. */
  | { readonly kind: "static"; readonly source: ModuleSource }
  /** The XR names the module; the Input still sets its type. */
  | FromChoice;

/** The XR field that names the module. */
export interface FromChoice {
  readonly kind: "from";
  readonly type: ModuleSource["type"];
  /** Begins with `spec` or `status`. */
  readonly path: readonly PathSegment[];
  /** `path` formatted for messages, on one line. */
  readonly pathText: string;
  /** Whether the XR may leave the field unset, in which case no module runs. */
  readonly allowEmpty: boolean;
  readonly manifestPath: string | null;
}

/** The source types, formatted for messages: `OCI, HTTP or Path`. */
const TYPES = Object.keys(FIELD_OF_TYPE)
  .join(", ")
  .replace(/, (?=\w+$)/u, " or ");

/**
 * Reads the Input's `module`.
 * @throws AdmissionError input-invalid, field-unknown, source-refused
 */
export function readModuleChoice(
  value: JsonValue | undefined,
  ceilings: SourceCeilings,
  parsers: SourceParsers,
): ModuleChoice {
  const module = objectField(value, "module", describeWithoutText);
  if (module === undefined) throw invalid("module is required", "module");
  const fields = readFields(module, "module", {
    supported: [
      "type",
      ...Object.values(FIELD_OF_TYPE),
      "from",
      "allowEmpty",
      "manifestPath",
    ],
  });
  const type = readType(fields);
  refuseOtherSources(fields, type);
  const allowEmpty = readAllowEmpty(fields);
  refuseWithoutModuleDir(fields, type, ceilings);
  refuseStrayManifestPath(fields, type);
  if (fields.has("from")) {
    const path = readFieldPath(fields, "from", "module");
    return {
      kind: "from",
      type,
      path,
      pathText: formatFieldPath(path),
      allowEmpty,
      manifestPath: nonBlankText(fields, "module", "manifestPath"),
    };
  }
  const source = readSource(type, fields, ceilings, parsers);
  return { kind: "static", source };
}

function readSource(
  type: ModuleSource["type"],
  fields: Fields,
  ceilings: SourceCeilings,
  parsers: SourceParsers,
): ModuleSource {
  switch (type) {
    case "OCI": {
      const texts = readRawOciSource(fields.get("oci"), "input");
      return ociSource(texts, "input", ceilings, parsers);
    }
    case "HTTP": {
      const texts = readRawHttpSource(fields.get("http"), "input");
      return httpSource(texts, "input", parsers);
    }
    case "Path": {
      const path = textField(fields.get("path"), "module.path");
      return {
        type,
        path,
        manifestPath: nonBlankText(fields, "module", "manifestPath"),
      };
    }
  }
}

function readType(fields: Fields): ModuleSource["type"] {
  const type = fields.get("type");
  if (type === undefined)
    throw invalid(`module.type is required, expected ${TYPES}`, "module.type");
  if (isSourceType(type)) return type;
  const found =
    typeof type === "string" && isName(type)
      ? quoted(type)
      : describeWithoutText(type);
  throw invalidAt("module.type", `expected ${TYPES}, got ${found}`);
}

function isSourceType(type: JsonValue): type is ModuleSource["type"] {
  return typeof type === "string" && Object.hasOwn(FIELD_OF_TYPE, type);
}

function refuseOtherSources(fields: Fields, type: ModuleSource["type"]): void {
  const own = FIELD_OF_TYPE[type];
  const hasOwn = fields.has(own) || fields.has("from");
  for (const other of Object.values(FIELD_OF_TYPE)) {
    if (other !== own && fields.has(other)) {
      throw invalid(
        `module.${other} is not allowed with module.type ${type}, expected module.${own} or module.from`,
        // If no source field matches the type, report the type as the invalid field.
        hasOwn ? `module.${other}` : "module.type",
      );
    }
  }
  if (fields.has(own) && fields.has("from"))
    throw invalid(
      `module.${own} and module.from are both set, expected one of them`,
      "module.from",
    );
  if (!hasOwn)
    throw invalid(
      `module.${own} or module.from is required with module.type ${type}`,
      `module.${own}`,
    );
}

/**
 * Reads `allowEmpty`. Only `true` requires `module.from`; `false` is the default and is always
 * accepted.
 */
function readAllowEmpty(fields: Fields): boolean {
  const allowEmpty = fields.get("allowEmpty") ?? false;
  if (typeof allowEmpty !== "boolean") {
    throw invalidAt(
      "module.allowEmpty",
      `expected true or false, got ${describeWithoutText(allowEmpty)}`,
    );
  }
  if (allowEmpty && !fields.has("from"))
    throw invalid(
      "module.allowEmpty is set but module.from is not",
      "module.allowEmpty",
    );
  return allowEmpty;
}

/** Refuses a Path source before the XR is read, because no XR value could make it valid. */
function refuseWithoutModuleDir(
  fields: Fields,
  type: ModuleSource["type"],
  { moduleDirSet }: SourceCeilings,
): void {
  if (type !== "Path" || moduleDirSet) return;
  const field = fields.has("path") ? "path" : "from";
  throw new AdmissionError(
    "source-refused",
    `module.${field} is refused: the runtime has no --module-dir to load modules from`,
    { field: ["module", field] },
  );
}

function refuseStrayManifestPath(
  fields: Fields,
  type: ModuleSource["type"],
): void {
  if (type === "Path" || !fields.has("manifestPath")) return;
  throw invalid(
    `module.manifestPath is not allowed with module.type ${type}, expected module.type Path`,
    "module.manifestPath",
  );
}
