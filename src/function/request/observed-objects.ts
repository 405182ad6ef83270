/** Reads the observed composed resources of a request. */
import {
  isJsonObject,
  type JsonValue,
  type ObservedObject,
} from "../../admission/index.js";
import type { Part } from "../protobuf/same-struct.js";
import { decodeValue } from "../protobuf/struct.js";
import { findValue } from "../protobuf/struct-path.js";
import { maxScannedFields } from "../response/response-fields.js";
import { HeaderReader, stringAt } from "../state/object-header.js";
import { bodyOf } from "../state/resource.js";
import { stateOf } from "../state/state.js";
import type { ScannedRequest } from "./request.js";

/** @throws FunctionError wire-malformed */
export function* observedObjectsIn(
  request: ScannedRequest,
): Generator<ObservedObject> {
  const { composite, resources } = stateOf(request, "observed");
  const headers = new HeaderReader();
  let xrUid: string | undefined;
  for (const [key, resource] of resources) {
    yield {
      key,
      namespace: headers.namespaceOf(resource),
      isControlled() {
        xrUid ??= stringAt(composite, "metadata", "uid");
        return xrUid !== "" && controllerUidOf(resource) === xrUid;
      },
      header: () => headers.read(resource),
    };
  }
}

/** Undefined if the object has no controller. */
function controllerUidOf(resource: Part): JsonValue | undefined {
  const { bytes, pieces } = bodyOf(resource);
  const found = findValue(bytes, pieces, ["metadata", "ownerReferences"]);
  if (found.kind === "missing") return undefined;
  const owners: JsonValue = decodeValue(bytes, found.pieces, {
    subject: "the ownerReferences of an observed resource",
    maxDepth: 2,
    maxValues: maxScannedFields,
  });
  return (Array.isArray(owners) ? owners : [])
    .filter(isJsonObject)
    .find((owner) => owner["controller"] === true)?.["uid"];
}
