import type { StatefulAuthorizationCall } from "@cedar-policy/cedar-wasm";

import { actionOf, type AuthorizationRequest } from "./actions.js";
import type { Principal } from "./policy.js";

/** An authorization request in Cedar's format, independent of any policy. */
export type CedarRequest = Omit<
  StatefulAuthorizationCall,
  "preparsedPolicySetId" | "preparsedSchemaName" | "validateRequest"
>;

/**
 * Converts an authorization request to Cedar's format.
 * @returns null if a location or host has too many levels, or a label key is reserved by Cedar
 */
export function cedarRequest(
  principal: Principal,
  request: AuthorizationRequest,
): CedarRequest | null {
  const action = actionOf(request);
  const parts = action.toCedar(request);
  if (parts === null) return null;
  const { self, attrs } =
    action.principal === "Module"
      ? modulePrincipal
      : requestPrincipal(principal);
  return {
    principal: self,
    action: { type: "Action", id: request.action },
    resource: parts.resource,
    context: parts.context,
    entities: [{ uid: self, attrs, parents: [] }, ...parts.entities],
  };
}

/**
 * Copies only the declared attributes, so that extra properties of the caller's object do not reach
 * Cedar.
 */
function requestPrincipal({ namespace, xrKind, claimKind }: Principal) {
  return {
    self: { type: "Request", id: "self" },
    attrs: { namespace, xrKind, claimKind, composition: "" },
  };
}

/** The placeholder principal for actions that do not depend on the principal. */
const modulePrincipal = {
  self: { type: "Module", id: "module" },
  attrs: { namespace: "", xrKind: "", claimKind: "", composition: "" },
};
