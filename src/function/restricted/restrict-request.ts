import assert from "node:assert";

import {
  type ResponsePolicy,
  formatUntrustedPath,
  type PathSegment,
} from "../../admission/index.js";
import { isSecretKind } from "../../util/formats/secret-kind.js";
import { mapEntryChunks, readMapEntry } from "../protobuf/map-entry.js";
import {
  type Chunks,
  concatChunks,
  decodeText,
  fieldChunks,
  WireReader,
  wireType,
} from "../protobuf/wire.js";
import { requestField, type ScannedRequest } from "../request/request.js";
import {
  itemsNumber,
  itemsOf,
  REQUIRED_FIELDS,
} from "../request/required-objects.js";
import {
  entryBytesOf,
  type State,
  stateField,
  stateOf,
} from "../state/state.js";
import { stringAt } from "../state/object-header.js";
import { encodeResource, readResource } from "../state/resource.js";
import { chunksOf, type Part } from "../protobuf/same-struct.js";
import { IdentityResolver } from "../state/identity.js";
import { withoutUids } from "./hide-uids.js";
import { mayHaveSecrets, visibleStruct } from "../secrets/hidden-secrets.js";

type RequestPolicy = Pick<ResponsePolicy, "mayHaveAdded">;

/** Called with the path of each request field in which data is hidden. */
type OnHidden = (path: string) => void;

/**
 * The request as a restricted module sees it: without connection details, Secrets, the UIDs of observed
 * resources, and fields that this version does not know. The bodies of the objects that the step added
 * are not filtered, because the module wrote them.
 * @param request carries only the granted credentials, and required resources that the policy admitted
 * @throws FunctionError wire-malformed, input-unreadable
 */
export function restrictRequest(
  request: ScannedRequest,
  policy: RequestPolicy | null,
  onHidden?: OnHidden,
): Uint8Array {
  const { bytes } = request;
  const filter = new RequestFilter(onHidden);
  const fields: Chunks[] = [];
  for (const name of [
    "meta",
    "observed",
    "desired",
    "input",
    "context",
  ] as const) {
    const part = { bytes, pieces: request[name] };
    if (part.pieces.length === 0) continue;
    const visible =
      name === "meta"
        ? chunksOf(part)
        : name === "observed" || name === "desired"
          ? filter.state(
              stateOf(request, name),
              name,
              name === "observed" ? ownershipTest(request, policy) : undefined,
            )
          : chunksOf(filter.struct(part, [name]));
    fields.push(fieldChunks(requestField[name], visible));
  }

  const reader = new WireReader(bytes);
  while (reader.next()) {
    if (reader.wireType !== wireType.bytes) continue;
    const { fieldNumber } = reader;
    const required = REQUIRED_FIELDS.get(fieldNumber);
    if (required !== undefined) {
      const { key, values } = readMapEntry(bytes, reader.value(), decodeText);
      const items = filter.required({ bytes, pieces: values }, [required, key]);
      fields.push(mapEntryChunks(fieldNumber, key, items));
    } else if (
      fieldNumber === requestField.credentials ||
      fieldNumber === requestField.requiredSchemas
    )
      fields.push([bytes.subarray(reader.start, reader.end)]);
  }
  return concatChunks(fields);
}

/** Returns a function that reports whether the step added an observed resource. */
function ownershipTest(
  request: ScannedRequest,
  policy: RequestPolicy | null,
): (resourceName: string) => boolean {
  let identities: IdentityResolver | undefined;
  return (name) => {
    if (stateOf(request, "desired").resources.has(name)) return false;
    const object = (identities ??= new IdentityResolver(request)).observed(
      name,
    );
    return object !== undefined && policy?.mayHaveAdded(name, object) === true;
  };
}

/** Each method returns the visible part of one message. */
class RequestFilter {
  readonly #onHidden: OnHidden | undefined;

  constructor(onHidden: OnHidden | undefined) {
    this.#onHidden = onHidden;
  }

  /** @param isOwn given for the observed state */
  state(
    { composite, resources }: State,
    name: string,
    isOwn?: (resourceName: string) => boolean,
  ): Chunks {
    const fields: Uint8Array[] = [];
    if (composite.pieces.length > 0)
      fields.push(
        ...fieldChunks(
          stateField.composite,
          this.#resource(composite, [name, "composite"], "composite") ?? [],
        ),
      );
    for (const [key, resource] of resources) {
      if (isOwn === undefined && isFullyVisible(resource)) {
        fields.push(entryBytesOf(resource));
        continue;
      }
      const role = isOwn && (isOwn(key) ? "own" : "observed");
      const visible = this.#resource(resource, [name, "resources", key], role);
      if (visible)
        fields.push(...mapEntryChunks(stateField.resources, key, visible));
    }
    return fields;
  }

  struct(struct: Part, path: readonly PathSegment[]): Part {
    const visible = visibleStruct(struct);
    if (visible !== struct) this.#hide(path);
    return visible;
  }

  required(resources: Part, path: readonly PathSegment[]): Chunks {
    const fields: Uint8Array[] = [];
    for (const resource of itemsOf(resources)) {
      const visible = this.#resource(resource, path);
      // INVARIANT: a call with a required Secret was refused. A module that missed one could omit resources.
      assert(visible, "a required resource is a Secret");
      fields.push(...fieldChunks(itemsNumber, visible));
    }
    return fields;
  }

  /**
   * Returns the visible part of a resource, or null if it is a Secret. The composite resource is
   * never a Secret, whatever its kind.
   */
  #resource(
    resource: Part,
    path: readonly PathSegment[],
    role?: "composite" | "observed" | "own",
  ): Chunks | null {
    const { body, connectionDetails, ready } = readResource(resource);
    if (connectionDetails.length > 0)
      this.#hide([...path, "connectionDetails"]);
    const isClean = role === "own" || !mayHaveSecrets(body);
    if (!isClean && role !== "composite" && isSecret(resource)) {
      this.#hide(path);
      return null;
    }
    const visible = isClean ? body : this.struct(body, path);
    const anonymous = role === "observed" ? withoutUids(visible) : null;
    if (anonymous) this.#onHidden?.("observed.resources[*].metadata.uid");
    return encodeResource(anonymous ?? chunksOf(visible), ready);
  }

  #hide(path: readonly PathSegment[]): void {
    this.#onHidden?.(formatUntrustedPath(path));
  }
}

/**
 * Whether a desired resource can be copied unfiltered, as most can. In every protocol version, a map entry
 * has only a key and a value.
 */
function isFullyVisible(resource: Part): boolean {
  const { body, connectionDetails, unknown } = readResource(resource);
  return (
    connectionDetails.length === 0 &&
    unknown.length === 0 &&
    !mayHaveSecrets(body)
  );
}

function isSecret(resource: Part): boolean {
  return isSecretKind(stringAt(resource, "kind"));
}
