import type { JsonObject, JsonValue } from "@bufbuild/protobuf";

import { escaped, quoted } from "../../common/errors.js";
import type { TaggedReference } from "../../loader/index.js";
import type { OciReference, SourceParsers } from "../../common/ports.js";
import { FileError } from "../files/error.js";
import { objectOrEmpty } from "../files/fields.js";
import { readYaml, type WrittenObject } from "../files/yaml.js";
import type { PassedOver } from "../files/skipped.js";
import {
  findHolders,
  findSubjects,
  type Holder,
  type StepChoice,
  type Subject,
} from "../files/steps.js";

/** A text with Compositions or Inputs, and where its objects are written. */
export interface ReadText {
  readonly holders: readonly Holder[];
  readonly written: ReadonlyMap<JsonObject, WrittenObject>;
}

/** A step, or an Input by itself, and the module that it names. */
export interface NamedModule {
  readonly place: Place;
  readonly ref: OciReference;
  /** The digests that it has, as they are written: in `ref`, in `expectedDigest`. */
  readonly digests: readonly string[];
  readonly hasExpectedDigest: boolean;
  readonly oci: WrittenObject;
  /** Null for an Input by itself. */
  readonly position: Subject["step"];
}

/** How people are told which step is meant. */
export interface Place {
  readonly file: string;
  /** Of its module; null = it has none. */
  readonly line: number | null;
  /** `metadata.name` of an Input by itself, "" when it has none. */
  readonly input: string | null;
  /** Its name, or its number in brackets; null for an Input by itself. */
  readonly step: string | null;
}

/** What a text has: modules, and steps that name none in a registry. */
export interface Found {
  readonly modules: readonly NamedModule[];
  readonly others: readonly {
    readonly place: Place;
    readonly reason: string;
  }[];
}

/**
 * Reads a text as `validate` does.
 * @param name what messages call it
 * @throws FileError file-invalid
 */
export function readCompositionText(
  name: string,
  text: string,
  passedOver: PassedOver,
): ReadText {
  const written = new Map<JsonObject, WrittenObject>();
  const documents = readYaml(text, name, (object, where) =>
    written.set(object, where),
  );
  return { holders: findHolders(name, documents, passedOver), written };
}

/**
 * Finds the modules that the steps of a text name.
 * @throws FileError file-invalid also for a reference that is none
 */
export function findModules(
  read: ReadText,
  choice: StepChoice,
  passedOver: PassedOver,
  parsers: Pick<SourceParsers, "parseReference">,
): Found {
  const modules: NamedModule[] = [];
  const others: { place: Place; reason: string }[] = [];
  for (const holder of read.holders)
    for (const subject of findSubjects(holder, choice, passedOver)) {
      const module = objectOrEmpty(subject.input?.["module"]);
      const place = placeOf(subject, module, read);
      const oci = objectOrEmpty(module["oci"]);
      const written = read.written.get(oci);
      const reason = whyNoReference(module, written);
      if (reason !== null || written === undefined)
        others.push({ place, reason: reason ?? "it names no module" });
      else
        modules.push({
          ...readOci(oci, place, parsers),
          place,
          oci: written,
          position: subject.step,
        });
    }
  return { modules, others };
}

/** Whether a module is asked for by its tag. */
export function hasTag(ref: OciReference): ref is TaggedReference {
  return ref.tag !== null;
}

/** A place as messages begin with it. */
export function placeText({ file, line, input, step }: Place): string {
  const at = `${escaped(file, 4096)}${line === null ? "" : `:${line}`}`;
  if (step !== null) return `${at}: step ${escaped(step)}`;
  return `${at}: Input${input ? `/${escaped(input)}` : ""}`;
}

function whyNoReference(
  { from, type }: JsonObject,
  oci: WrittenObject | undefined,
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
  place: Place,
  parsers: Pick<SourceParsers, "parseReference">,
): Pick<NamedModule, "digests" | "hasExpectedDigest" | "ref"> {
  const refuse = (problem: string) =>
    new FileError("file-invalid", `${placeText(place)}: ${problem}`);
  if (typeof text !== "string" || text === "")
    throw refuse(
      "module.oci.ref is missing or not a string: set it to registry/repository:tag",
    );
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
  const isNothing =
    (value ?? "") === "" || (typeof value === "string" && value.trim() === "");
  if (isNothing) return null;
  return typeof value === "string" ? value : JSON.stringify(value);
}

function placeOf(
  { file, input, name, step }: Subject,
  module: JsonObject,
  { written }: ReadText,
): Place {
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
