/**
 * A response in which many tiny resources name the object of one large resource. Each is a change to that
 * object, so a check that reads the large resource for each of them takes minutes.
 */
import type { Json } from "../request.js";
import {
  type Chunks,
  encodeStruct,
  field,
  mapEntry,
  NotEncodable,
} from "./encode.js";
import type { Part } from "./inflate.js";
import { encodeResponse, RESULTS } from "./request.js";
import { type Tree, treeOf } from "./tree.js";

export const PERMIT_FOR_KIND = `
  permit (principal, action == Action::"composeResource", resource == Kind::"apps/Deployment");`;

/** Just below the limit of 1,000 resources that share an object. */
const COPIES = 990;
/** The start and end tags of a protobuf group with field number 2, which a Struct does not have. */
const EMPTY_GROUP = "\x13\x14";

const HEADER = {
  apiVersion: "apps/v1",
  kind: "Deployment",
  metadata: { name: "shop" },
};

/** The encoded desired state of the earlier steps. */
export const EARLIER_STATE = desiredResource("app", deployment({}));

export const PADDING: Part = {
  path: "the earlier resource",
  inflations: [
    {
      name: "padded with empty groups",
      apply: (count) => EMPTY_GROUP.repeat(count),
    },
  ],
};

/** @param padding follows the body of the earlier resource, which the module also labels */
export function encodeSharedObject(padding: Tree): Chunks {
  if (typeof padding !== "string") throw new NotEncodable();
  const labelled = desiredResource("app", deployment({ team: "a" }), padding);
  const copies = Array.from({ length: COPIES }, (_, at) =>
    desiredResource(`copy-${at}`, HEADER),
  );
  return [
    ...encodeResponse(treeOf({ results: RESULTS })),
    ...field(2, labelled, ...copies),
  ];
}

function deployment(labels: Json): Json {
  const metadata = { ...HEADER.metadata, labels };
  return { ...HEADER, metadata, spec: { replicas: 1 } };
}

/** Encodes an entry of `State.resources`. */
function desiredResource(name: string, body: Json, padding = ""): Chunks {
  return mapEntry(2, name, field(1, encodeStruct(treeOf(body)), padding));
}
