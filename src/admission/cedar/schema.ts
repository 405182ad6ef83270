import {
  actionNamed,
  type ActionName,
  actionNames,
  type VaryingContext,
} from "./actions.js";

/**
 * Returns the Cedar schema that policies of both layers are validated against.
 *
 * Cedar records are closed, but a module can use any selector label. The schema therefore declares
 * the labels that the policy reads, as optional strings.
 *
 * `context.repository` is declared as required although most credentials lack it. Otherwise Cedar's
 * type checker would refuse every rule that reads it without testing `context has repository`. As a
 * result, requests are not validated against this schema. A rule that reads a missing attribute
 * fails to evaluate, and `decision.ts` handles the failure.
 *
 * `Module` is a placeholder for actions without a principal or resource. It has the attributes of
 * `Request`, all empty, so that a rule for every action may read them.
 * @param selectorLabels the keys that the policy reads from `context.labels` of `requireResource`.
 * They are unrelated to `context.labelKeys` of `composeResource`, the keys that a module changed.
 */
export function policySchema(
  selectorLabels: readonly string[] = [],
  hasIdentity = true,
): string {
  return schemaWith("repository: Repository", selectorLabels, hasIdentity);
}

/**
 * The schema variant for credentials without a repository. A rule that can never match under
 * {@link policySchema} may match under this schema.
 */
export function policySchemaWithoutRepository(
  selectorLabels: readonly string[],
): string {
  return schemaWith("", selectorLabels, true);
}

/** The schema variant in which no request has another action than `composeResource`. */
export function composeResourceSchema(): string {
  return schemaWith("", [], true, ["composeResource"]);
}

function schemaWith(
  repository: string,
  selectorLabels: readonly string[],
  hasIdentity: boolean,
  applicable: readonly ActionName[] = actionNames,
): string {
  const labels = selectorLabels.map((key) => `"${key}"?: String`).join(", ");
  return `
entity Request { namespace: String, xrKind: String, claimKind: String, composition: String };
entity Repository in [Repository];
entity HostPattern in [HostPattern] { host: String };
entity Capability enum ["privateTmp", "env"];
entity Credential;
entity Group;
entity Kind in [Group];
entity Condition { "type": String };
entity ContextKey { key: String };
entity Module { namespace: String, xrKind: String, claimKind: String, composition: String };

${actionDeclarations({ repository, labels, hasIdentity }, applicable)}
`;
}

function actionDeclarations(
  varying: VaryingContext,
  applicable: readonly ActionName[],
): string {
  const declarations = actionNames.map((name) => {
    if (!applicable.includes(name)) return `action ${name};`;
    const { principal, resource, context } = actionNamed(name);
    const attributes = typeof context === "string" ? context : context(varying);
    return `action ${name} appliesTo {
  principal: ${principal}, resource: ${resource}, context: { ${attributes} }
};`;
  });
  return declarations.join("\n");
}
