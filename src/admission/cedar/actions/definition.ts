/** The types of an entry in the action table. */

import type { CedarContext, CedarResource } from "../entities.js";
import type { AuthorizationRequest } from "./requests.js";

/** The compositionPolicy or the operator policy. */
export type PolicyLayer = "composition" | "operator";

/** The schema and metadata of a Cedar action. */
export interface Action {
  /** The Cedar principal type: `Request` for the XR, or `Module` if the action has no principal. */
  readonly principal: "Request" | "Module";
  /** The resource's type; `schema.ts` declares it. */
  readonly resource: string;
  /** The context attributes, in Cedar schema syntax. */
  readonly context: string | ((varying: VaryingContext) => string);
  /** The layers that evaluate the action. A rule in another layer produces a warning. */
  readonly layers: readonly PolicyLayer[];
  /**
   * One sample request for each request variant. Every new policy in `layers` is test-evaluated
   * against them.
   */
  readonly sampleRequests: readonly AuthorizationRequest[];
}

/** The parts of the schema that differ between policies. */
export interface VaryingContext {
  /** The `repository` attribute of `spendCredential`. */
  readonly repository: string;
  /** The labels that the policy reads in `requireResource`. */
  readonly labels: string;
  /**
   * Whether the `composeResource` context declares the object attributes. Omitting them keeps a
   * rule valid if it compares the whole context with a record literal.
   */
  readonly hasIdentity: boolean;
}

/** An action that Cedar evaluates. */
export interface EvaluatedAction<
  Q extends AuthorizationRequest = AuthorizationRequest,
> extends Action {
  /** Converts the request to a Cedar resource and context; null if Cedar cannot represent it. */
  toCedar(request: Q): CedarRequestParts | null;
  /** Returns exactly the request's fields, in a fixed order. They form the decision cache key. */
  keyFields(request: Q): Omit<Q, "action">;
  readonly sampleRequests: readonly [Q, ...Q[]];
  /**
   * Describes the request for a refusal message; null = the action's only caller writes the whole
   * message (`policy/source-policy.ts`, `policy/signature.ts`).
   * @param field the manifest or response field that caused the request
   */
  describe(request: Q, field: string): string | null;
  /**
   * The permission that the module's signed manifest must list for this request; null = none is
   * needed.
   */
  authority(request: Q): Authority | null;
}

/** The Cedar resource and context of a request. */
export interface CedarRequestParts extends CedarResource {
  readonly context: CedarContext;
}

/** A permission in a signed manifest: one operation on one binding. */
export interface Authority {
  readonly audience: string;
  readonly scope: string;
}

/** Table entries for the named actions, each typed by its own request. */
export type ActionTable<Names extends AuthorizationRequest["action"]> = {
  [Name in Names]: EvaluatedAction<
    Extract<AuthorizationRequest, { action: Name }>
  >;
};

/** The module location in sample requests. */
export const exampleLocation = "registry.example.com/team/module";

/** Adds a context to a resource; null if the resource is null. */
export function withContext(
  resource: CedarResource | null,
  context: CedarContext,
): CedarRequestParts | null {
  return resource && { ...resource, context };
}
