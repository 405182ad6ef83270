/**
 * Every action that a policy can be asked about, with all there is to say of it. A new action begins
 * here: write its question, and the compiler asks for the rest of its entry.
 *
 * An action that a module's manifest asks for is also a field of `Requirements`
 * (src/admission/manifest/manifest.ts), from which the compiler leads on in the same way.
 */
import { escaped, quoted } from "../../common/errors.js";
import {
  bareEntity,
  type CedarContext,
  type CedarResource,
  hostEntity,
  kindEntity,
  namedEntity,
  repositoryEntity,
} from "./entities.js";

/** What a layer is asked. Locations and hosts are canonical already. */
export type Question =
  | PullQuestion
  | SpendQuestion
  | { readonly action: "usePrivateTmp" }
  | { readonly action: "setEnv"; readonly keys: readonly string[] }
  | EgressQuestion
  | ComposeQuestion
  | RequireQuestion
  | ConditionQuestion
  | ContextQuestion
  | SignatureQuestion
  | SignerQuestion;

/** Whether a module that the composite resource chose may come from there. */
interface PullQuestion {
  readonly action: "pullModule";
  readonly location: string;
}

interface SpendQuestion {
  readonly action: "spendCredential";
  readonly credential: string;
  /** Where an XR-chosen module comes from; null for every other credential. */
  readonly repository: string | null;
}

interface EgressQuestion {
  readonly action: "grantEgress";
  /** A host, or `*.domain`. */
  readonly host: string;
  readonly method: string;
  /** The rule's pathPrefix, "" when it has none. */
  readonly path: string;
  readonly scheme: string;
  readonly port: number;
}

/** `<group>/<Kind>` without version, for example `apps/Deployment`; the core group is `core`. */
export type ResourceKind = string;

/** Whether a module may make one change to the desired state. */
export interface ComposeQuestion {
  readonly action: "composeResource";
  readonly kind: ResourceKind;
  readonly change: "add" | "modify" | "remove";
  /** The composition resource name; "" for the composite resource. */
  readonly name: string;
  readonly target: "composite" | "composed";
  /** Of the object that Crossplane applies. Absent when it has none, or no rule reads it. */
  readonly objectName?: string | undefined;
  readonly objectNamespace?: string | undefined;
  /** Absent when no rule reads it. */
  readonly nameGenerated?: boolean | undefined;
  /** With its group, as the resource states it. Absent when no rule reads it. */
  readonly apiVersion?: string | undefined;
}

/** The context attributes of `composeResource` that identify the object in the cluster. */
export const identityAttributes = [
  "objectName",
  "objectNamespace",
  "nameGenerated",
  "apiVersion",
] as const satisfies readonly (keyof ComposeQuestion)[];

/** Whether a module may require the objects that a selector matches, or a kind's schema. */
export interface RequireQuestion {
  readonly action: "requireResource";
  readonly kind: ResourceKind;
  /** Null = it does not match by name; the next two likewise. A schema has none of the three. */
  readonly name: string | null;
  /** Sorted by key; empty for a list of all objects. */
  readonly labels: readonly (readonly [key: string, value: string])[] | null;
  readonly namespace: string | null;
}

/** Whether a module may set one status condition of the composite resource. */
export interface ConditionQuestion {
  readonly action: "setCondition";
  readonly type: string;
  readonly status: "True" | "False" | "Unknown";
  readonly target: "composite" | "compositeAndClaim";
}

/** Whether a module may change one key of the pipeline context. */
export interface ContextQuestion {
  readonly action: "setContext";
  readonly key: string;
  readonly change: ComposeQuestion["change"];
}

/** Whether a module at that location must be signed. */
interface SignatureQuestion {
  readonly action: "requireSignature";
  readonly location: string;
}

/** Whether a keyless signature counts for a module at that location. */
interface SignerQuestion {
  readonly action: "trustSigner";
  readonly location: string;
  readonly issuer: string;
  readonly identity: string;
}

/** Whose policy it is. */
export type PolicyLayer = "composition" | "operator";

/** What there is to say of every action. */
export interface Action {
  /** Who asks, in Cedar's terms: the composite resource, or nobody in particular. */
  readonly principal: "Request" | "Module";
  /** The resource's type; `schema.ts` declares it. */
  readonly resource: string;
  /** The context's attributes, as Cedar's schema language has them. */
  readonly context: string | ((varying: VaryingContext) => string);
  /** The layers that are asked; a rule in the other one is remarked upon. */
  readonly layers: readonly PolicyLayer[];
  /** One question of each form: new policies of those layers are tried with them. */
  readonly trials: readonly Question[];
}

/** What the schema says differently for different policies. */
export interface VaryingContext {
  /** Of `spendCredential`. */
  readonly repository: string;
  /** Of `requireResource`: the labels that the policy looks at. */
  readonly labels: string;
  /** Of `composeResource`: false keeps rules valid that compare the whole context with a record. */
  readonly hasIdentity: boolean;
}

/** What there is to say besides of an action that Cedar is asked about. */
export interface AskedAction<Q extends Question = Question> extends Action {
  /** The question in Cedar's terms; null when nobody can judge it. */
  inCedar(question: Q): CedarQuestion | null;
  /** All parts of the question and nothing else: decisions are remembered by them, in this order. */
  parts(question: Q): Omit<Q, "action">;
  readonly trials: readonly [Q, ...Q[]];
  /**
   * What a refusal says was asked for; null = the one file that asks writes the refusal in full
   * (`policy/fence.ts`, `policy/signature.ts`).
   * @param place the field that asks for it
   */
  sentence(question: Q, place: string): string | null;
  /** What a module's signed manifest has to ask for; null = nothing of its own. */
  authority(question: Q): Authority | null;
}

/** A question's resource and context. */
export interface CedarQuestion extends CedarResource {
  readonly context: CedarContext;
}

/** One operation of one binding in a signed manifest. */
export interface Authority {
  readonly audience: string;
  readonly scope: string;
}

const exampleLocation = "registry.example.com/team/module";

/** The table of actions, in the order of `docs/cedar-policy.md`. */
export const actions = {
  pullModule: {
    principal: "Request",
    resource: "Repository",
    context: "",
    layers: ["composition"],
    inCedar: ({ location }) => withContext(repositoryEntity(location), {}),
    parts: ({ location }) => ({ location }),
    trials: [{ action: "pullModule", location: exampleLocation }],
    sentence: () => null,
    authority: () => null,
  },

  spendCredential: {
    principal: "Request",
    resource: "Credential",
    context: ({ repository }) => repository,
    layers: ["composition", "operator"],
    inCedar({ credential, repository: location }) {
      const { resource } = bareEntity("Credential", credential);
      if (location === null) return { resource, entities: [], context: {} };
      const repository = repositoryEntity(location);
      return (
        repository && {
          resource,
          entities: repository.entities,
          context: {
            repository: { __entity: { type: "Repository", id: location } },
          },
        }
      );
    },
    parts: ({ credential, repository }) => ({ credential, repository }),
    trials: [
      {
        action: "spendCredential",
        credential: "name",
        repository: exampleLocation,
      },
    ],
    sentence: ({ credential }, place) =>
      `credential ${quoted(credential)} (${place})`,
    authority: ({ credential }) => ({
      audience: credential,
      scope: "credential:spend",
    }),
  },

  usePrivateTmp: {
    principal: "Request",
    resource: "Capability",
    context: "",
    layers: ["composition", "operator"],
    inCedar: () => withContext(bareEntity("Capability", "privateTmp"), {}),
    parts: () => ({}),
    trials: [{ action: "usePrivateTmp" }],
    sentence: () => "a private /tmp (requires.filesystem.privateTmp)",
    authority: () => ({
      audience: "sandbox",
      scope: "filesystem.private_tmp:use",
    }),
  },

  setEnv: {
    principal: "Request",
    resource: "Capability",
    context: "keys: Set<String>",
    layers: ["composition", "operator"],
    inCedar: ({ keys }) =>
      withContext(bareEntity("Capability", "env"), { keys: [...keys] }),
    parts: ({ keys }) => ({ keys }),
    trials: [{ action: "setEnv", keys: ["NAME"] }],
    sentence: ({ keys }) => `env [${keys.join(", ")}] (requires.env)`,
    // The credentials that the variables come from are asked for by themselves.
    authority: () => null,
  },

  grantEgress: {
    principal: "Request",
    resource: "HostPattern",
    context: "method: String, path: String, scheme: String, port: Long",
    layers: ["composition", "operator"],
    inCedar: ({ host, method, path, scheme, port }) =>
      withContext(hostEntity(host), { method, path, scheme, port }),
    parts: ({ host, method, path, scheme, port }) => ({
      host,
      method,
      path,
      scheme,
      port,
    }),
    trials: [
      {
        action: "grantEgress",
        host: "api.example.com",
        method: "GET",
        path: "/v1",
        scheme: "https",
        port: 443,
      },
    ],
    sentence: ({ method, host }, place) =>
      `egress ${method} to host ${quoted(host, 255)} (${place})`,
    authority: ({ method, host }) => ({
      audience: host,
      scope: `egress.http:${method.toLowerCase()}`,
    }),
  },

  composeResource: {
    principal: "Request",
    resource: "Kind",
    context: ({ hasIdentity }) =>
      "change: String, name: String, target: String" +
      (hasIdentity
        ? ", objectName?: String, objectNamespace?: String, nameGenerated: Bool, apiVersion: String"
        : ""),
    layers: ["composition", "operator"],
    inCedar(question) {
      const { kind, change, name, target } = question;
      const context: CedarContext = { change, name, target };
      for (const attribute of identityAttributes) {
        const value = question[attribute];
        if (value !== undefined) context[attribute] = value;
      }
      return withContext(kindEntity(kind), context);
    },
    parts: (question) => ({
      kind: question.kind,
      change: question.change,
      name: question.name,
      target: question.target,
      objectName: question.objectName,
      objectNamespace: question.objectNamespace,
      nameGenerated: question.nameGenerated,
      apiVersion: question.apiVersion,
    }),
    trials: [
      {
        action: "composeResource",
        kind: "apps/Deployment",
        change: "add",
        name: "deployment",
        target: "composed",
        objectName: "web",
        objectNamespace: "team",
        nameGenerated: false,
        apiVersion: "apps/v1",
      },
    ],
    sentence: ({ kind, name, change, target }) =>
      target === "composite"
        ? `${escaped(kind, 512)} (composite, ${change})`
        : `${escaped(kind, 512)} ${quoted(name, 253)} (${change})`,
    authority: () => null,
  },

  requireResource: {
    principal: "Request",
    resource: "Kind",
    context: ({ labels }) =>
      `name?: String, labels?: { ${labels} }, namespace?: String`,
    layers: ["composition", "operator"],
    inCedar({ kind, name, labels, namespace }) {
      // Cedar's JSON would take such a label for something else; Kubernetes knows no such key.
      if (labels?.some(([key]) => key.startsWith("__")) === true) return null;
      return withContext(kindEntity(kind), {
        ...(name !== null && { name }),
        ...(labels !== null && { labels: Object.fromEntries(labels) }),
        ...(namespace !== null && { namespace }),
      });
    },
    parts: ({ kind, name, labels, namespace }) => ({
      kind,
      name,
      labels,
      namespace,
    }),
    trials: [
      {
        action: "requireResource",
        kind: "core/ConfigMap",
        name: "settings",
        labels: null,
        namespace: "team",
      },
      {
        action: "requireResource",
        kind: "core/ConfigMap",
        name: null,
        labels: [["team", "team"]],
        namespace: null,
      },
    ],
    sentence({ kind, name, labels, namespace }, place) {
      const pairs = labels?.map(([key, value]) => `${key}=${value}`).join(",");
      return [
        escaped(kind, 512),
        ...(name === null ? [] : [quoted(name, 253)]),
        ...(pairs ? [`with labels ${escaped(pairs, 1000)}`] : []),
        ...(namespace === null
          ? []
          : [`in namespace ${quoted(namespace, 253)}`]),
        `(${place})`,
      ].join(" ");
    },
    authority: () => null,
  },

  setCondition: {
    principal: "Request",
    resource: "Condition",
    context: "status: String, target: String",
    layers: ["composition", "operator"],
    inCedar: ({ type, status, target }) =>
      withContext(namedEntity("Condition", "type", type), { status, target }),
    parts: ({ type, status, target }) => ({ type, status, target }),
    trials: [
      {
        action: "setCondition",
        type: "DatabaseReady",
        status: "True",
        target: "composite",
      },
    ],
    sentence: ({ type, status }) =>
      `condition ${quoted(type, 316)} to ${status}`,
    authority: () => null,
  },

  setContext: {
    principal: "Request",
    resource: "ContextKey",
    context: "change: String",
    layers: ["composition", "operator"],
    inCedar: ({ key, change }) =>
      withContext(namedEntity("ContextKey", "key", key), { change }),
    parts: ({ key, change }) => ({ key, change }),
    trials: [{ action: "setContext", key: "example.org/key", change: "add" }],
    sentence: ({ key, change }) =>
      `context key ${quoted(key, 316)} (${change})`,
    authority: () => null,
  },

  /** A demand and no permission: in doubt the answer is yes (`decision.ts`). */
  requireSignature: {
    principal: "Module",
    resource: "Repository",
    context: "",
    layers: ["operator"],
    inCedar: ({ location }) => withContext(repositoryEntity(location), {}),
    parts: ({ location }) => ({ location }),
    trials: [{ action: "requireSignature", location: exampleLocation }],
    sentence: () => null,
    authority: () => null,
  },

  trustSigner: {
    principal: "Module",
    resource: "Repository",
    context: "issuer: String, identity: String",
    layers: ["operator"],
    inCedar: ({ location, issuer, identity }) =>
      withContext(repositoryEntity(location), { issuer, identity }),
    parts: ({ location, issuer, identity }) => ({ location, issuer, identity }),
    trials: [
      {
        action: "trustSigner",
        location: exampleLocation,
        issuer: "https://issuer.example.com",
        identity: "https://example.com/team/module",
      },
    ],
    sentence: () => null,
    authority: () => null,
  },

  /** Never asked: its rules become lists of prefixes (`dial-address.ts`). */
  dialAddress: {
    principal: "Module",
    resource: "Module",
    context: "ip: ipaddr",
    layers: ["operator"],
    trials: [],
  },
} satisfies Record<ActionName, Action> & {
  [Name in Question["action"]]: AskedAction<
    Extract<Question, { action: Name }>
  >;
};

export type ActionName = Question["action"] | "dialAddress";

/** As a policy's rules may name them. */
export const actionNames = Object.keys(actions) as readonly ActionName[];

/** The entry of any action. */
export function actionNamed(name: ActionName): Action {
  return actions[name];
}

/** The entry of the action that a question is about. */
export function actionOf({ action }: Question): AskedAction {
  return actions[action];
}

function withContext(
  resource: CedarResource | null,
  context: CedarContext,
): CedarQuestion | null {
  return resource && { ...resource, context };
}
