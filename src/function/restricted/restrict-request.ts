import {
  type AnswerFence,
  formatFieldPath,
  isJsonObject,
  type PathSegment,
  type RequiredObject,
} from "../../admission/index.js";
import { encodeStruct } from "../protobuf/encode-struct.js";
import { mapEntryField, readMapEntry } from "../protobuf/map-entry.js";
import { decodeValue } from "../protobuf/struct.js";
import { findValue } from "../protobuf/struct-path.js";
import {
  bytesField,
  bytesValues,
  WireReader,
  wireType,
} from "../protobuf/wire.js";
import { isSecretKind } from "../recording/secret-fields.js";
import { requestField, scanRequest } from "../request.js";
import { maxScannedFields } from "../response-fields.js";
import { readState, stateField } from "../response-policy/changes.js";
import { HeaderReader } from "../response-policy/object-header.js";
import { encodeResource, readResource } from "../response-policy/resource.js";
import { bytesOf, type Part } from "../response-policy/same-struct.js";
import { hideInStruct } from "./secrets.js";

/** Receives the path of each part of the request from which something is hidden. */
type OnHidden = (path: string) => void;

/**
 * The request as a restricted module sees it: without connection details, Secrets, required resources
 * that the policies would not let it require, and fields that this version does not know.
 * @param bytes a request that carries only the granted credentials
 * @throws FunctionError wire-malformed, input-unreadable; AdmissionError policy-unavailable
 */
export async function restrictRequest(
  bytes: Uint8Array,
  fence: Pick<AnswerFence, "mayRequire"> | null,
  onHidden: OnHidden,
): Promise<Uint8Array> {
  const request = scanRequest(bytes);
  const filter = new RequestFilter(onHidden);
  const fields: Uint8Array[] = [];
  const add = (name: keyof typeof requestField, value: Uint8Array) =>
    fields.push(bytesField(requestField[name], value));

  if (request.meta.length > 0)
    add("meta", bytesOf({ bytes, pieces: request.meta }));
  for (const name of ["observed", "desired"] as const) {
    const pieces = request[name];
    if (pieces.length > 0) add(name, filter.state({ bytes, pieces }, name));
  }
  for (const name of ["input", "context"] as const) {
    const pieces = request[name];
    if (pieces.length > 0) add(name, filter.struct({ bytes, pieces }, [name]));
  }

  const reader = new WireReader(bytes);
  while (reader.next()) {
    if (reader.wireType !== wireType.bytes) continue;
    const { fieldNumber } = reader;
    const required = REQUIRED_FIELDS.get(fieldNumber);
    if (required !== undefined) {
      const { key, values } = readMapEntry(bytes, reader.value());
      const items = await filter.required(
        { bytes, pieces: values },
        [required, key],
        fence,
      );
      // The key stays, so that the module knows that Crossplane has looked.
      fields.push(mapEntryField(fieldNumber, key, items));
    } else if (
      fieldNumber === requestField.credentials ||
      fieldNumber === requestField.requiredSchemas
    )
      fields.push(bytes.subarray(reader.start, reader.end));
  }
  return Buffer.concat(fields);
}

const REQUIRED_FIELDS = new Map<number, string>([
  [requestField.extraResources, "extraResources"],
  [requestField.requiredResources, "requiredResources"],
]);

const itemsNumber = 1;

/** Each method returns the visible bytes of one message. */
class RequestFilter {
  readonly #headers = new HeaderReader();
  readonly #onHidden: OnHidden;

  constructor(onHidden: OnHidden) {
    this.#onHidden = onHidden;
  }

  state(state: Part, name: string): Uint8Array {
    const { composite, resources } = readState(state);
    const fields: Uint8Array[] = [];
    if (composite.pieces.length > 0)
      fields.push(
        bytesField(
          stateField.composite,
          this.#resource(composite, [name, "composite"]),
        ),
      );
    for (const [key, resource] of resources) {
      const path = [name, "resources", key];
      if (isSecretKind(this.#headers.read(resource).kindName)) this.#hide(path);
      else
        fields.push(
          mapEntryField(
            stateField.resources,
            key,
            this.#resource(resource, path),
          ),
        );
    }
    return Buffer.concat(fields);
  }

  struct(struct: Part, path: readonly PathSegment[]): Uint8Array {
    const visible = hideInStruct(struct, "the request");
    if (visible === null) return bytesOf(struct);
    this.#hide(path);
    return encodeStruct(visible);
  }

  async required(
    { bytes, pieces }: Part,
    path: readonly PathSegment[],
    fence: Pick<AnswerFence, "mayRequire"> | null,
  ): Promise<Uint8Array> {
    const fields: Uint8Array[] = [];
    for (const item of pieces.flatMap((piece) => [
      ...bytesValues(bytes, piece, itemsNumber),
    ])) {
      const resource = { bytes, pieces: [item] };
      const { kind, kindName, name, namespace } = this.#headers.read(resource);
      const labels = () => labelsOf(resource);
      const isVisible =
        kind !== null &&
        !isSecretKind(kindName) &&
        (await fence?.mayRequire({ kind, name, namespace, labels }));
      if (isVisible)
        fields.push(bytesField(itemsNumber, this.#resource(resource, path)));
      else this.#hide(path);
    }
    return Buffer.concat(fields);
  }

  #resource(resource: Part, path: readonly PathSegment[]): Uint8Array {
    const { body, connectionDetails, ready } = readResource(resource);
    if (connectionDetails.length > 0)
      this.#hide([...path, "connectionDetails"]);
    return encodeResource(
      body.pieces.length > 0 ? this.struct(body, path) : null,
      ready,
    );
  }

  #hide(path: readonly PathSegment[]): void {
    this.#onHidden(formatFieldPath(path));
  }
}

function labelsOf(resource: Part): ReturnType<RequiredObject["labels"]> {
  const { bytes, pieces } = readResource(resource).body;
  const found = findValue(bytes, pieces, ["metadata", "labels"]);
  if (found.kind === "missing") return [];
  const labels = decodeValue(bytes, found.pieces, {
    subject: "the labels of a required resource",
    maxDepth: 1,
    maxValues: maxScannedFields,
  });
  return Object.entries(isJsonObject(labels) ? labels : {})
    .flatMap(([key, value]) =>
      typeof value === "string" ? [[key, value] as const] : [],
    )
    .sort(([a], [b]) => (a < b ? -1 : 1));
}
