import {
  type DescMessage,
  fromBinary,
  type MessageShape,
  toBinary,
} from "@bufbuild/protobuf";

import {
  enforceSelectorRules,
  type RestrictedProfile,
} from "../../admission/index.js";
import {
  ConditionSchema,
  RequirementsSchema,
  Status,
  StatusSchema,
  TargetSchema,
} from "../../gen/run_function_pb.js";
import { FunctionError } from "../error.js";
import { encodeStruct } from "../protobuf/encode-struct.js";
import {
  addPiece,
  type Chunks,
  concatChunks,
  fieldChunks,
  maxPieces,
  WireReader,
  wireType,
  type WireRange,
} from "../protobuf/wire.js";
import { type ScannedRequest, scanRequest } from "../request/request.js";
import {
  maxScannedFields,
  responseField,
} from "../response/response-fields.js";
import { readContext, readState, stateOf } from "../state/state.js";
import { chunksOf, type Part, sizeOf } from "../protobuf/same-struct.js";
import { readTtlNanos } from "../response/response-ttl.js";
import {
  asMalformedResponse,
  copyState,
  encodeMeta,
} from "../response/response.js";
import { readSelectors } from "../response/selectors.js";
import { limitAddedData, type LimitedCall, limitResources } from "./limits.js";
import {
  decodeReturned,
  planContext,
  planDesired,
  type PlannedPart,
} from "./restore-state.js";
import { truncateResults } from "./results.js";

/** A call of a restricted module. */
export interface RestrictedCall {
  /** The request as Crossplane sent it. */
  readonly request: ScannedRequest;
  /** The request that the module received. */
  readonly visible: Uint8Array;
  readonly profile: RestrictedProfile;
  /** The module's name in error messages. */
  readonly module: string;
}

/**
 * The response policy counts the selectors of the rebuilt response. Larger requirements are counted
 * first, because protobuf-es takes 12 KB to decode a selector with the label `1023`.
 */
const MAX_UNCOUNTED_REQUIREMENTS_BYTES = 16 * 1024;

type FieldName = keyof typeof responseField;
type ResponseFields = Record<FieldName, Part>;

/**
 * Rebuilds a module's response for Crossplane from only the fields that the runtime knows. Every
 * field is either copied from the request or newly encoded, so no unknown field from the module is
 * forwarded, at any depth.
 * @throws AdmissionError profile-refused; FunctionError response-malformed
 */
export function rebuildResponse(
  returned: Uint8Array,
  call: RestrictedCall,
): Uint8Array {
  try {
    const fields = readFields(returned);
    const results = truncateResults(returned, fields.results.pieces);
    const { module, profile, request } = call;
    const original = stateOf(request, "desired");
    const states: LimitedCall = {
      observed: stateOf(request, "observed"),
      original,
      // Crossplane ignores the desired state and context of a fatal response.
      returned: results.isFatal
        ? original
        : readState(fields.desired, maxScannedFields),
      profile,
      module,
    };
    limitResources(states);
    const state = results.isFatal ? null : planState(fields, states, call);
    const others = planOtherFields(fields);
    limitAddedData([...Object.values(state ?? {}), others].flat(), states);
    if (sizeOf(fields.requirements) > MAX_UNCOUNTED_REQUIREMENTS_BYTES)
      enforceSelectorRules(readSelectors(returned, request), profile, module);
    return concatChunks([
      rebuildMeta(fields.meta, request),
      results.fields,
      state ? encodeState(state, fields) : copyState(request),
      ...others.map((part) => part.encode()),
    ]);
  } catch (thrown) {
    throw asMalformedResponse(thrown, call.module);
  }
}

const FIELD_NAMES = new Map(
  Object.entries(responseField).map(([name, number]) => [
    number as number,
    name as FieldName,
  ]),
);

function readFields(bytes: Uint8Array): ResponseFields {
  const fields = Object.fromEntries(
    [...FIELD_NAMES.values()].map((name) => [
      name,
      { bytes, pieces: [] as WireRange[] },
    ]),
  ) as Record<FieldName, { bytes: Uint8Array; pieces: WireRange[] }>;
  const reader = new WireReader(bytes);
  for (let count = 1; reader.next(); count++) {
    if (count > maxScannedFields)
      throw new FunctionError(
        "wire-malformed",
        `it has more than ${maxScannedFields} fields`,
      );
    const name = FIELD_NAMES.get(reader.fieldNumber);
    if (name === undefined || reader.wireType !== wireType.bytes) continue;
    const isList = name === "results" || name === "conditions";
    addPiece(
      fields[name].pieces,
      reader.value(),
      name,
      isList ? Infinity : maxPieces,
    );
  }
  return fields;
}

/** The longest `google.protobuf.Duration` that Go converts without overflow. */
const MAX_TTL_NANOS = 2n ** 63n - 1n;

/** Returns no field for a response without `meta`; the caller adds one. */
function rebuildMeta(
  { bytes, pieces }: Part,
  { tag }: ScannedRequest,
): Uint8Array[] {
  if (pieces.length === 0) return [];
  const ttl = readTtlNanos(bytes);
  const ttlNanos = ttl < 0n ? 0n : ttl > MAX_TTL_NANOS ? MAX_TTL_NANOS : ttl;
  return [encodeMeta({ tag, ttlNanos })];
}

type PlannedState = Record<"desired" | "context", PlannedPart[]>;

function planState(
  fields: ResponseFields,
  { original, returned }: LimitedCall,
  call: RestrictedCall,
): PlannedState {
  const { module, request } = call;
  const visible = scanRequest(call.visible);
  const desired = { original, visible: stateOf(visible, "desired"), returned };
  const context = {
    original: readContext({ bytes: request.bytes, pieces: request.context }),
    visible: readContext({ bytes: visible.bytes, pieces: visible.context }),
    returned: readContext(fields.context, maxScannedFields),
  };
  return {
    desired: planDesired(desired, module),
    context: planContext(context, module),
  };
}

function encodeState(state: PlannedState, fields: ResponseFields): Chunks {
  return (["desired", "context"] as const).flatMap((name) => {
    const content = state[name].flatMap((entry) => entry.encode());
    const isPresent = content.length > 0 || fields[name].pieces.length > 0;
    return isPresent ? fieldChunks(responseField[name], content) : content;
  });
}

/**
 * Prepares the conditions, output and requirements for encoding. The module creates these fields
 * itself, so all of their bytes count towards `limits.addedData`.
 */
function planOtherFields({
  conditions,
  output,
  requirements,
}: ResponseFields): PlannedPart[] {
  const plan = (
    name: FieldName,
    part: Part,
    encode: (part: Part) => Uint8Array,
  ): PlannedPart[] =>
    part.pieces.length === 0
      ? []
      : [
          {
            addedBytes: sizeOf(part),
            encode: () => fieldChunks(responseField[name], [encode(part)]),
          },
        ];
  return [
    ...plan("requirements", requirements, (part) =>
      toBinary(RequirementsSchema, decodeKnown(RequirementsSchema, part)),
    ),
    ...conditions.pieces.flatMap((piece) =>
      plan(
        "conditions",
        { bytes: conditions.bytes, pieces: [piece] },
        encodeCondition,
      ),
    ),
    ...plan("output", output, (part) =>
      encodeStruct(decodeReturned(part, "output")),
    ),
  ];
}

/** An enum value that this version does not know becomes "unspecified". */
function encodeCondition(part: Part): Uint8Array {
  const condition = decodeKnown(ConditionSchema, part);
  if (!(condition.status in StatusSchema.value))
    condition.status = Status.CONDITION_UNSPECIFIED;
  if (!((condition.target ?? 0) in TargetSchema.value)) delete condition.target;
  return toBinary(ConditionSchema, condition);
}

function decodeKnown<Schema extends DescMessage>(
  schema: Schema,
  part: Part,
): MessageShape<Schema> {
  try {
    return fromBinary(schema, Buffer.concat(chunksOf(part)), {
      readUnknownFields: false,
    });
  } catch (cause) {
    throw new FunctionError(
      "wire-malformed",
      `its ${schema.name} message cannot be decoded`,
      { cause },
    );
  }
}
