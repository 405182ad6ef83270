import { quoted } from "../../common/errors.js";
import {
  actions,
  type ComposeQuestion,
  type ConditionQuestion,
  type ContextQuestion,
  type RequireQuestion,
  type ResourceKind,
} from "../cedar/actions.js";
import type { CompiledPolicy } from "../cedar/policy.js";
import {
  type ResponseAction,
  responseActions,
} from "../cedar/response-rules.js";
import { AdmissionError, type AdmissionErrorCode } from "../error.js";
import type { Layers } from "./grant.js";
import {
  evaluates,
  evaluatingLayers,
  permitsResponse,
  type ResponseQuestion,
} from "./response-layer.js";

/** Whether a policy has a rule for what answers write or ask for. */
export function judgesAnswers(policy: CompiledPolicy): boolean {
  return responseActions.some((action) => evaluates(policy, action));
}

/** An object in the cluster, as Crossplane will address it. */
export interface ObjectIdentity {
  /** Null = the resource does not specify one. */
  readonly kind: ResourceKind | null;
  /** "" when there is none; the name likewise. */
  readonly namespace: string;
  readonly name: string;
  /** Whether `name` is only a prediction of the one that Crossplane will generate. */
  readonly isNamePending: boolean;
  /** Whether Crossplane generated or will generate the name. */
  readonly nameGenerated: boolean;
}

/** One thing in the desired state that a module's answer changes. */
export interface DesiredChange {
  readonly change: ComposeQuestion["change"];
  /** The composition resource name; null = the composite resource itself. */
  readonly name: string | null;
  readonly object: ObjectIdentity;
  /** The composition resource name under which the response writes this object, if it is another. */
  readonly through?: string;
}

/** A status condition that a response sets. */
export type ConditionChange = Omit<ConditionQuestion, "action">;

/** A key of the pipeline context that a response changes. */
export type ContextChange = Omit<ContextQuestion, "action">;

/** One thing that a module's answer asks Crossplane for. */
export interface RequiredResource extends Omit<
  RequireQuestion,
  "action" | "kind"
> {
  readonly field: "resources" | "extra_resources";
  /** What the module calls it. */
  readonly key: string;
  /** Null = the selector does not say. */
  readonly kind: ResourceKind | null;
}

/** What policies say of one module's answer. Asks nothing that no rule names. */
export interface AnswerFence {
  /** Whether some layer judges that at all. */
  judges(action: ResponseAction): boolean;
  /** @throws AdmissionError require-refused */
  admitRequired(resources: readonly RequiredResource[]): Promise<void>;
  /** @throws AdmissionError compose-refused */
  admitChanges(changes: readonly DesiredChange[]): Promise<void>;
  /** @throws AdmissionError condition-refused */
  admitConditions(conditions: readonly ConditionChange[]): Promise<void>;
  /** @throws AdmissionError context-refused */
  admitContext(changes: readonly ContextChange[]): Promise<void>;
}

/** The error code of each action's refusal. */
export const responseRefusalCodes = {
  composeResource: "compose-refused",
  requireResource: "require-refused",
  setCondition: "condition-refused",
  setContext: "context-refused",
} as const satisfies Record<ResponseAction, AdmissionErrorCode>;

/** How the parts of a response are evaluated for one action. */
interface Check<Part> {
  readonly action: ResponseAction;
  question(part: Part, policy: CompiledPolicy): ResponseQuestion;
  /** The refusal's text before and after ", which the <layer> does not permit (<action>)". */
  refusal(part: Part, policy: CompiledPolicy): readonly [string, string?];
}

/**
 * Holds what a module's answer writes and asks for to the layers that have a rule for it; the
 * compositionPolicy is asked first and whole, because its author is nearest to the fix.
 * @param module what messages call it
 */
export function createAnswerFence(module: string, layers: Layers): AnswerFence {
  async function admit<Part>(parts: readonly Part[], check: Check<Part>) {
    const { action } = check;
    for (const [layer, author] of evaluatingLayers(layers, action)) {
      const permitted = new Set<string>();
      let previous: ResponseQuestion | undefined;
      for (const part of parts) {
        const question = check.question(part, layer.policy);
        if (previous && isRepeated(question, previous)) continue;
        previous = question;
        if (!isOfOneResource(question)) {
          const key = JSON.stringify(Object.values(question));
          if (permitted.has(key)) continue;
          permitted.add(key);
        }
        if (await permitsResponse(layer, question)) continue;
        const [what, hint = ""] = check.refusal(part, layer.policy);
        throw new AdmissionError(
          responseRefusalCodes[action],
          `module ${module} ${what}, which the ${author} does not permit (${action})${hint}`,
        );
      }
    }
  }

  function cannotEvaluate(action: ResponseAction, reason: string) {
    return new AdmissionError(
      responseRefusalCodes[action],
      `module ${module}: ${reason}, so the policies cannot evaluate it (${action})`,
    );
  }

  return {
    judges: (action) => evaluatingLayers(layers, action).length > 0,

    async admitRequired(resources) {
      const action = "requireResource";
      const parts = resources.map(({ field, key, kind, ...selector }) => {
        if (kind === null)
          throw cannotEvaluate(
            action,
            `required resource ${quoted(key, 253)} states no apiVersion or kind`,
          );
        const { name, labels, namespace } = selector;
        const question: RequireQuestion = {
          action,
          kind,
          name,
          labels,
          namespace,
        };
        return { field, key, question };
      });
      await admit(parts, {
        action,
        question: ({ question }) => question,
        refusal: ({ field, key, question }) => [
          `required ${actions[action].sentence(question, `requirements.${field}[${quoted(key, 253)}]`)}`,
        ],
      });
    },

    async admitChanges(changes) {
      const action = "composeResource";
      for (const { change, name, object } of changes) {
        if (object.kind === null) {
          const what = name === null ? "" : ` ${quoted(name, 253)}`;
          throw cannotEvaluate(
            action,
            `composed resource${what} states no apiVersion or kind`,
          );
        }
        // Crossplane then takes the name from an annotation, and generates another resource's name.
        if (name === "" && change !== "remove")
          throw cannotEvaluate(
            action,
            "a composed resource has an empty composition resource name",
          );
      }
      await admit(changes, {
        action,
        question: composeQuestion,
        refusal: (change, policy) => [
          `composed ${actions[action].sentence({ ...composeQuestion(change, policy), name: change.name ?? "" })}`,
          identityHint(change, policy),
        ],
      });
    },

    admitConditions(conditions) {
      const action = "setCondition";
      return admit(conditions, {
        action,
        question: (condition) => ({ action, ...condition }),
        refusal: (condition) => [
          `set ${actions[action].sentence({ action, ...condition })}`,
        ],
      });
    },

    admitContext(changes) {
      const action = "setContext";
      return admit(changes, {
        action,
        question: (change) => ({ action, ...change }),
        refusal: (change) => [
          `changed ${actions[action].sentence({ action, ...change })}`,
        ],
      });
    },
  };
}

/** Such a request rarely recurs in one response, so a key for it is wasted work. */
function isOfOneResource(question: ResponseQuestion): boolean {
  if (question.action !== "composeResource") return false;
  return question.name !== "" || question.objectName !== undefined;
}

/** Cheaper than a key, and the common case: similar resources have adjacent names. */
function isRepeated<Q extends ResponseQuestion>(
  question: Q,
  previous: Q,
): boolean {
  for (const part in question)
    if (question[part] !== previous[part]) return false;
  return true;
}

/** Has only what the policy reads, so that a hundred similar resources are one cached decision. */
function composeQuestion(
  { change, name, object }: DesiredChange,
  { responseRules: { reads } }: CompiledPolicy,
): ComposeQuestion {
  const hasName = reads.includes("objectName") && !object.isNamePending;
  const hasNamespace = reads.includes("objectNamespace");
  return {
    action: "composeResource",
    kind: object.kind ?? "",
    change,
    name: reads.includes("name") ? (name ?? "") : "",
    target: name === null ? "composite" : "composed",
    objectName: (hasName && object.name) || undefined,
    objectNamespace: (hasNamespace && object.namespace) || undefined,
    nameGenerated: reads.includes("nameGenerated")
      ? object.nameGenerated
      : undefined,
  };
}

/** The cause of a refusal that the composition resource name does not show; "" when there is none. */
function identityHint(
  { name, object, through }: DesiredChange,
  { responseRules: { reads } }: CompiledPolicy,
): string {
  if (through !== undefined)
    return `: composed resource ${quoted(through, 253)} is the same object`;
  if (name === null || reads.every((attribute) => attribute === "name"))
    return "";
  const { namespace, nameGenerated } = object;
  const naming = nameGenerated
    ? "a generated name"
    : object.name === ""
      ? "no name"
      : `the name ${quoted(object.name, 253)}, which Crossplane did not generate,`;
  const place =
    namespace === ""
      ? "no namespace"
      : `the namespace ${quoted(namespace, 253)}`;
  return `: the object has ${naming} and ${place}`;
}
