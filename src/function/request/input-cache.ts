import { createHash } from "node:crypto";

import { LRUCache } from "lru-cache";

import {
  deepFreeze,
  type AdmittedInput,
  type JsonObject,
  type ModuleManifest,
} from "../../admission/index.js";
import { readInput, type ScannedRequest } from "./request.js";

/** A pipeline step with a validated Input. Requests with the same Input share this object. */
export interface AdmittedStep {
  /** The validated Input, deeply frozen. */
  readonly input: AdmittedInput;
  /**
   * Runs with the same key share `limits.concurrency`; "" if the step sets no limit. A request does
   * not identify its step, so Inputs that differ only in `config` are treated as one step,
   * regardless of which module their XRs choose.
   */
  readonly key: string;
  /**
   * The module manifests that the step's `config` is compatible with, and the warnings for each.
   * Empty if the step uses `configFrom`.
   */
  readonly compatibleManifests: WeakMap<ModuleManifest, readonly string[]>;
}

const maxEntries = 256;
const maxCachedBytes = 8 * 1024 * 1024;
/** Inputs larger than this are keyed by their digest. */
const maxKeyBytes = 16 * 1024;

/**
 * Reads and validates the Input of a request. Every reconcile sends the same bytes, so the last 256
 * valid Inputs are cached, up to 8 MiB in total. Refusals are not cached.
 * @param admit must depend only on the Input; its ceilings are fixed at startup
 */
export function createInputCache(
  admit: (input: JsonObject) => AdmittedInput,
): (request: ScannedRequest) => AdmittedStep {
  const steps = new LRUCache<string, AdmittedStep>({
    max: maxEntries,
    maxSize: maxCachedBytes,
  });
  return (request) => {
    const bytes = inputBytes(request);
    if (bytes === undefined) return readStep(request, admit);
    const key = keyOf(bytes);
    const known = steps.get(key);
    if (known !== undefined) return known;
    const step = readStep(request, admit);
    steps.set(key, step, { size: bytes.length + 1 });
    return step;
  };
}

function readStep(
  request: ScannedRequest,
  admit: (input: JsonObject) => AdmittedInput,
): AdmittedStep {
  const input = deepFreeze(admit(readInput(request)));
  const compatibleManifests = new WeakMap<ModuleManifest, readonly string[]>();
  const key = input.limits.concurrency === null ? "" : stepId(input);
  return Object.freeze({ input, key, compatibleManifests });
}

/**
 * Returns the Input's bytes. Undefined if the field is absent or repeated; standard encoders never
 * repeat it.
 */
function inputBytes({ bytes, input }: ScannedRequest): Buffer | undefined {
  const [range] = input;
  if (range === undefined || input.length > 1) return undefined;
  return Buffer.from(
    bytes.buffer,
    bytes.byteOffset + range.start,
    range.end - range.start,
  );
}

function keyOf(bytes: Buffer): string {
  if (bytes.length > maxKeyBytes)
    return `sha256:${createHash("sha256").update(bytes).digest("base64")}`;
  // Latin-1 maps every byte to exactly one character.
  return `bytes:${bytes.toString("latin1")}`;
}

const stepIds = new WeakMap<AdmittedInput, string>();

/**
 * Identifies a step by its Input without the config. The encoded bytes are unsuitable, because
 * Crossplane serializes maps in random order.
 */
export function stepId(input: AdmittedInput): string {
  const known = stepIds.get(input);
  if (known !== undefined) return known;
  const { module, limits, compositionPolicy, profile, env } = input;
  const fields = [module, limits, compositionPolicy, profile];
  // A recording falls back to this ID, so a step without `env` keeps that of earlier versions.
  const text = JSON.stringify(env === undefined ? fields : [...fields, env]);
  const id = createHash("sha256").update(text).digest("base64");
  stepIds.set(input, id);
  return id;
}
