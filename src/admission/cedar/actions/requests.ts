/** The authorization request types, one per Cedar action. */

/** An authorization request to a policy layer. Locations and hosts are already canonical. */
export type AuthorizationRequest =
  | PullModuleRequest
  | SpendCredentialRequest
  | { readonly action: "usePrivateTmp" }
  | { readonly action: "setEnv"; readonly keys: readonly string[] }
  | GrantEgressRequest
  | ComposeResourceRequest
  | RequireResourceRequest
  | SetConditionRequest
  | SetContextRequest
  | RequireSignatureRequest
  | TrustSignerRequest;

/** Whether an XR-chosen module may be pulled from a location. */
interface PullModuleRequest {
  readonly action: "pullModule";
  readonly location: string;
}

interface SpendCredentialRequest {
  readonly action: "spendCredential";
  readonly credential: string;
  /**
   * The location of an XR-chosen module, for its pull credential; null for any other credential.
   */
  readonly repository: string | null;
}

interface GrantEgressRequest {
  readonly action: "grantEgress";
  /** A host, or `*.domain`. */
  readonly host: string;
  readonly method: string;
  /** The rule's pathPrefix, "" when it has none. */
  readonly path: string;
  readonly scheme: string;
  readonly port: number;
  /**
   * The target of an HTTP request that the granted rule admits. If it is set, only `forbid` rules
   * decide. The module chooses it, so it may contain a secret.
   */
  readonly sent?: { readonly host: string; readonly path: string } | undefined;
}

/** `<group>/<Kind>` without version, for example `apps/Deployment`; the core group is `core`. */
export type ResourceKind = string;

/** Whether a module may make one change to the desired state. */
export interface ComposeResourceRequest {
  readonly action: "composeResource";
  readonly kind: ResourceKind;
  readonly change: "add" | "modify" | "remove";
  /** The composition resource name; "" for the composite resource. */
  readonly name: string;
  readonly target: "composite" | "composed";
  /**
   * The name of the object that Crossplane applies. Absent when the object has no name, or when no
   * rule reads this attribute.
   */
  readonly objectName?: string | undefined;
  readonly objectNamespace?: string | undefined;
  /** Whether Crossplane generates the object's name. Absent when no rule reads this attribute. */
  readonly nameGenerated?: boolean | undefined;
  /**
   * The resource's apiVersion as written, including the group. Absent when no rule reads this
   * attribute.
   */
  readonly apiVersion?: string | undefined;
  /**
   * The keys that the module set, changed or removed, sorted. Absent when no rule reads the
   * attribute. Policies read these names, so they cannot change. A selector's labels are in
   * {@link RequireResourceRequest.labels}.
   */
  readonly labelKeys?: readonly string[] | undefined;
  readonly annotationKeys?: readonly string[] | undefined;
}

/** The context attributes of `composeResource` that describe the object in the cluster. */
export const identityAttributes = [
  "objectName",
  "objectNamespace",
  "nameGenerated",
  "apiVersion",
  "labelKeys",
  "annotationKeys",
] as const satisfies readonly (keyof ComposeResourceRequest)[];

/** Whether a module may require the objects that a selector matches, or a kind's schema. */
export interface RequireResourceRequest {
  readonly action: "requireResource";
  readonly kind: ResourceKind;
  /**
   * `name`, `labels` and `namespace` are null when the selector omits them. A schema selector omits
   * all three.
   */
  readonly name: string | null;
  /** The selector's labels, sorted by key; empty when the selector matches all objects. */
  readonly labels: readonly (readonly [key: string, value: string])[] | null;
  readonly namespace: string | null;
}

/** Whether a module may set one status condition of the composite resource. */
export interface SetConditionRequest {
  readonly action: "setCondition";
  readonly type: string;
  readonly status: "True" | "False" | "Unknown";
  readonly target: "composite" | "compositeAndClaim";
}

/** Whether a module may change one key of the pipeline context. */
export interface SetContextRequest {
  readonly action: "setContext";
  readonly key: string;
  readonly change: ComposeResourceRequest["change"];
}

/** Whether a module at a location must be signed. */
interface RequireSignatureRequest {
  readonly action: "requireSignature";
  readonly location: string;
  /** Set if the runtime has neither --cosign-key nor --cosign-trusted-root. */
  readonly lacksKeys?: true | undefined;
}

/** Whether a keyless signer is trusted for a module at a location. */
interface TrustSignerRequest {
  readonly action: "trustSigner";
  readonly location: string;
  readonly issuer: string;
  readonly identity: string;
}
