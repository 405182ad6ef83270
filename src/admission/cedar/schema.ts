import { actionNamed, actionNames, type VaryingContext } from "./actions.js";

/**
 * The schema that policies of both layers are checked against, in Cedar's own language.
 *
 * Its records have no open keys, and which labels a selector has is the module's business: those that
 * the policy looks at are declared, as texts that may be absent.
 *
 * `context.repository` is required here and yet absent for most credentials: Cedar's type checker
 * would otherwise refuse every rule that reads it without asking `context has repository` first. So
 * questions are put to Cedar without checking them against this schema; a rule that reads what is
 * not there fails, and what then follows is decided in `decision.ts`.
 *
 * `Module` stands in where an action has no principal or resource. It has a request's attributes,
 * all of them empty, so that a rule for every action may look at them.
 */
export function policySchema(
  labelKeys: readonly string[] = [],
  hasIdentity = true,
): string {
  return schemaWith("repository: Repository", labelKeys, hasIdentity);
}

/** The same for the credentials that have no repository: what never applies there may apply here. */
export function policySchemaWithoutRepository(
  labelKeys: readonly string[],
): string {
  return schemaWith("", labelKeys, true);
}

function schemaWith(
  repository: string,
  labelKeys: readonly string[],
  hasIdentity: boolean,
): string {
  const labels = labelKeys.map((key) => `"${key}"?: String`).join(", ");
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

${actionDeclarations({ repository, labels, hasIdentity })}
`;
}

function actionDeclarations(varying: VaryingContext): string {
  const declarations = actionNames.map((name) => {
    const { principal, resource, context } = actionNamed(name);
    const attributes = typeof context === "string" ? context : context(varying);
    return `action ${name} appliesTo {
  principal: ${principal}, resource: ${resource}, context: { ${attributes} }
};`;
  });
  return declarations.join("\n");
}
