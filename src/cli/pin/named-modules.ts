import type { JsonObject, JsonValue } from "@bufbuild/protobuf";

import { escaped, quoted } from "../../common/errors.js";
import type { TaggedReference } from "../../loader/index.js";
import type { OciReference, SourceParsers } from "../../common/ports.js";
import { FileError } from "../files/error.js";
import { objectOrEmpty } from "../files/objects/fields.js";
import { readYaml, type ObjectSource } from "../files/yaml/yaml.js";
import type { SkipCounter } from "../files/directories/skipped.js";
import {
  findContainers,
  findInputs,
  type InputContainer,
  type StepSelector,
  type FoundInput,
} from "../files/objects/steps.js";

export type Parsers = Pick<SourceParsers, "parseReference">;

const TEMPLATE_ADVICE =
  "is a template: write tag@digest in its values, without expectedDigest, pipe the rendered output to this command, and skip the template with --exclude";

/** A parsed file: its Compositions and Inputs, and the source location of each object. */
export interface ParsedFile {
  readonly containers: readonly InputContainer[];
  readonly written: ReadonlyMap<JsonObject, ObjectSource>;
}

/** The OCI module of a step or standalone Input. */
export interface NamedModule {
  readonly location: StepLocation;
  readonly ref: OciReference;
  /** The digests currently in `ref` and `expectedDigest`, as written. */
  readonly digests: readonly string[];
  readonly hasExpectedDigest: boolean;
  readonly oci: ObjectSource;
  /** Null for a standalone Input. */
  readonly position: FoundInput["step"];
  /** The Composition, Operation or standalone Input that contains the module. */
  readonly container: JsonObject;
}

/** Identifies a step or standalone Input in messages. */
export interface StepLocation {
  readonly file: string;
  /** The line of the module, or null if there is no module. */
  readonly line: number | null;
  /** `metadata.name` of a standalone Input, or "" if unset. Null for a step. */
  readonly input: string | null;
  /** The step's name, or its index in brackets. Null for a standalone Input. */
  readonly step: string | null;
}

/** The OCI modules in a file, and the steps that reference no OCI module. */
export interface FoundModules {
  readonly modules: readonly NamedModule[];
  readonly others: readonly {
    readonly location: StepLocation;
    readonly reason: string;
  }[];
}

/**
 * Parses a file's text as `validate` does.
 * @param name the file's name in error messages
 * @throws FileError file-invalid
 */
export function readCompositionText(
  name: string,
  text: string,
  skipped: SkipCounter,
): ParsedFile {
  const written = new Map<JsonObject, ObjectSource>();
  try {
    const documents = readYaml(text, name, (object, where) =>
      written.set(object, where),
    );
    return { containers: findContainers(name, documents, skipped), written };
  } catch (cause) {
    if (
      !(cause instanceof FileError) ||
      !/\{\{-? ?(?:[.$]|include|if) ?/u.test(text)
    )
      throw cause;
    throw new FileError(
      cause.code,
      `${cause.message}; if this file ${TEMPLATE_ADVICE}`,
      { cause },
    );
  }
}

/**
 * Finds the OCI modules that the steps of a file reference.
 * @throws FileError file-invalid, also for an invalid reference
 */
export function findModules(
  parsedFile: ParsedFile,
  selector: StepSelector,
  skipped: SkipCounter,
  parsers: Parsers,
): FoundModules {
  const modules: NamedModule[] = [];
  const others: { location: StepLocation; reason: string }[] = [];
  for (const container of parsedFile.containers)
    for (const found of findInputs(container, selector, skipped)) {
      const module = objectOrEmpty(found.input?.["module"]);
      const location = locate(found, module, parsedFile);
      const oci = objectOrEmpty(module["oci"]);
      const written = parsedFile.written.get(oci);
      const reason = skipReason(module, written);
      if (reason !== null || written === undefined)
        others.push({
          location,
          reason: reason ?? "it names no module",
        });
      else
        modules.push({
          ...readOci(oci, location, parsers),
          location,
          oci: written,
          position: found.step,
          container: objectOrEmpty(container.object.value),
        });
    }
  return { modules, others };
}

export function hasTag(ref: OciReference): ref is TaggedReference {
  return ref.tag !== null;
}

/** Formats a location as a message prefix. */
export function locationText({
  file,
  line,
  input,
  step,
}: StepLocation): string {
  const at = `${escaped(file, 4096)}${line === null ? "" : `:${line}`}`;
  if (step !== null) return `${at}: step ${escaped(step)}`;
  return `${at}: Input${input ? `/${escaped(input)}` : ""}`;
}

function skipReason(
  { from, type }: JsonObject,
  oci: ObjectSource | undefined,
): string | null {
  if ((from ?? "") !== "")
    return "the composite resource chooses its module (module.from)";
  if (oci !== undefined) return null;
  return typeof type === "string" && type !== "OCI"
    ? `its module is of type ${quoted(type)}, not "OCI"`
    : "it names no module";
}

function readOci(
  { ref: text, expectedDigest }: JsonObject,
  location: StepLocation,
  parsers: Parsers,
): Pick<NamedModule, "digests" | "hasExpectedDigest" | "ref"> {
  const refuse = (problem: string) =>
    new FileError("file-invalid", `${locationText(location)}: ${problem}`);
  if (typeof text !== "string" || text === "")
    throw refuse(
      "module.oci.ref is missing or not a string: set it to registry/repository:tag",
    );
  if (/\{\{|\$\{/u.test(text))
    throw refuse(`module.oci.ref ${TEMPLATE_ADVICE}`);
  const parsed = parsers.parseReference(text);
  if (parsed.kind === "error")
    throw refuse(`module.oci.ref: ${parsed.message}`);
  const ref = parsed.value;
  if (ref.tag === null && ref.digest === null)
    throw refuse(
      `module.oci.ref ${quoted(ref.text, 1000)} has neither tag nor digest: append a tag`,
    );
  const digests = [ref.digest, textOrNull(expectedDigest)];
  return {
    ref,
    digests: digests.filter((digest) => digest !== null),
    hasExpectedDigest: digests[1] !== null,
  };
}

function textOrNull(value: JsonValue | undefined): string | null {
  const isBlank =
    (value ?? "") === "" || (typeof value === "string" && value.trim() === "");
  if (isBlank) return null;
  return typeof value === "string" ? value : JSON.stringify(value);
}

function locate(
  { file, input, name, step }: FoundInput,
  module: JsonObject,
  { written }: ParsedFile,
): StepLocation {
  const oci = objectOrEmpty(module["oci"]);
  const where =
    written.get(oci) ?? written.get(module) ?? written.get(input ?? {});
  return {
    file,
    line: where?.lineOf(where.map.range[0]) ?? null,
    input: step === null ? name : null,
    step: step && (step.name || `[${step.index}]`),
  };
}
