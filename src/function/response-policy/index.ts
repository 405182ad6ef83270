/**
 * What a module's response writes and asks for, as the policies are asked about it.
 *
 * Owns: reading both from the response's bytes, and telling a change from the same thing written
 * differently.
 * Never: decides, or words a refusal.
 * Who decides instead: the policy layers (src/admission/policy/response-policy.ts).
 */
import type { AnswerFence } from "../../admission/index.js";
import { readComposite } from "../composite.js";
import { piecesOf } from "../protobuf/wire.js";
import type { ScannedRequest } from "../request.js";
import { maxScannedFields, responseField } from "../response-fields.js";
import { asNoResponse } from "../response.js";
import { changesBetween, readState, stateOf, type State } from "./changes.js";
import { readConditions, statusConditionChanges } from "./conditions.js";
import { contextChanges, readContext } from "./context.js";
import { IdentityResolver } from "./identity.js";
import { bodyOf } from "./resource.js";
import { decodePart, type Part } from "./same-struct.js";
import { readSelectors } from "./selectors.js";

/** A module's response, to be held to the policies. */
export interface FencedResponse {
  readonly bytes: Uint8Array;
  /** Crossplane applies the conditions of a fatal response, but not its desired state or context. */
  readonly isFatal: boolean;
  readonly request: ScannedRequest;
  /** What messages call the module. */
  readonly module: string;
}

/**
 * Refuses a response that asks for, or changes, what a policy does not permit.
 * @throws AdmissionError require-refused, condition-refused, compose-refused, context-refused,
 *   profile-refused, policy-unavailable
 * @throws FunctionError response-malformed; wire-malformed when the request is no message
 */
export async function holdToFence(
  response: FencedResponse,
  fence: AnswerFence,
): Promise<void> {
  if (fence.checksSelectors)
    await fence.admitRequired(
      reading(response, (bytes) => readSelectors(bytes, response.request)),
    );
  if (fence.judges("setCondition"))
    await fence.admitConditions(reading(response, readConditions));
  if (response.isFatal) return;
  if (fence.judges("composeResource") || fence.judges("setCondition"))
    await checkDesired(response, fence);
  if (fence.judges("setContext")) await checkContext(response, fence);
}

async function checkDesired(
  response: FencedResponse,
  fence: AnswerFence,
): Promise<void> {
  const { request } = response;
  const before = stateOf(request, "desired");
  const after = reading(response, (bytes) =>
    readState(fieldOf(bytes, "desired"), maxScannedFields),
  );
  if (fence.judges("composeResource")) {
    const observed = stateOf(request, "observed");
    const identities = new IdentityResolver(
      request,
      readComposite(request),
      observed.resources,
    );
    const bodyIn = ({ composite, resources }: State, name: string | null) => {
      const resource = name === null ? composite : resources.get(name);
      return resource ? decodePart(bodyOf(resource), "a desired resource") : {};
    };
    await fence.admitChanges(
      reading(response, () => changesBetween(before, after, identities)),
      (name) => ({ before: bodyIn(before, name), after: bodyIn(after, name) }),
    );
  }
  if (fence.judges("setCondition")) {
    await fence.admitConditions(
      reading(response, () =>
        statusConditionChanges(before.composite, after.composite),
      ),
    );
  }
}

async function checkContext(
  response: FencedResponse,
  fence: AnswerFence,
): Promise<void> {
  const { request } = response;
  const before = readContext({ bytes: request.bytes, pieces: request.context });
  const after = reading(response, (bytes) =>
    readContext(fieldOf(bytes, "context"), maxScannedFields),
  );
  await fence.admitContext(
    reading(response, () => contextChanges(before, after)),
  );
}

function fieldOf(bytes: Uint8Array, name: "desired" | "context"): Part {
  const whole = [{ start: 0, end: bytes.length }];
  return { bytes, pieces: piecesOf(bytes, whole, responseField[name], name) };
}

/** What cannot be read is the module's fault: the request was read before it ran. */
function reading<T>(
  { bytes, module }: FencedResponse,
  read: (bytes: Uint8Array) => T,
): T {
  try {
    return read(bytes);
  } catch (thrown) {
    throw asNoResponse(thrown, module);
  }
}
