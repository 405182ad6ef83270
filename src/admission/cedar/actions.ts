/**
 * The table of Cedar actions. To add an action, add its request type to `actions/requests.ts`; the
 * compiler then requires a table entry for it.
 *
 * A capability also needs a field in `Requirements` (src/admission/manifest/manifest.ts). The
 * compiler then points to the code that must handle that field.
 */

import { capabilityActionTable } from "./actions/capabilities.js";
import type {
  Action,
  ActionTable,
  EvaluatedAction,
} from "./actions/definition.js";
import type { AuthorizationRequest } from "./actions/requests.js";
import { responseActionTable } from "./actions/responses.js";
import { sourceActionTable } from "./actions/sources.js";

export type {
  Authority,
  PolicyLayer,
  VaryingContext,
} from "./actions/definition.js";
export {
  type ComposeResourceRequest,
  identityAttributes,
  type AuthorizationRequest,
  type RequireResourceRequest,
  type ResourceKind,
  type SetConditionRequest,
  type SetContextRequest,
} from "./actions/requests.js";

const { pullModule, ...signatureActionTable } = sourceActionTable;

/** The action table, in the order of `docs/cedar-policy.md`. */
export const actions = {
  pullModule,
  ...capabilityActionTable,
  ...responseActionTable,
  ...signatureActionTable,
  /** Never evaluated by Cedar: its rules compile to CIDR lists (`dial-address.ts`). */
  dialAddress: {
    principal: "Module",
    resource: "Module",
    context: "ip: ipaddr",
    layers: ["operator"],
    sampleRequests: [],
  },
} satisfies Record<ActionName, Action> &
  ActionTable<AuthorizationRequest["action"]>;

export type ActionName = AuthorizationRequest["action"] | "dialAddress";

/** The action names that a policy may use. */
export const actionNames = Object.keys(actions) as readonly ActionName[];

export function actionNamed(name: ActionName): Action {
  return actions[name];
}

/** Returns the table entry for a request's action. */
export function actionOf({ action }: AuthorizationRequest): EvaluatedAction {
  return actions[action];
}
