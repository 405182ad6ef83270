import {
  ANY_CREDENTIAL,
  type ModuleManifest,
} from "../../../admission/index.js";
import { forbidRules, grantRules } from "./grant-rules.js";
import { permitRule } from "./permit-rule.js";

type Manifest = Pick<ModuleManifest, "declares" | "requires">;

const ANY_CREDENTIAL_RULE = `permit (principal, action == Action::"spendCredential", resource)
unless { context has repository };
`;

/** The cookbook's label and annotation keys. Other controllers act on many others. */
const HOOK_KEYS = `
       && ["app.kubernetes.io/name", "app.kubernetes.io/component",
           "app.kubernetes.io/managed-by"].containsAll(context.labelKeys)
       && ["description"].containsAll(context.annotationKeys)`;

export const EMPTY_MANIFEST: Manifest = {
  requires: { privateTmp: false, egress: [], env: [], credentials: [] },
  declares: { composes: [], resources: [] },
};

/**
 * The compositionPolicy for a module. It permits what the manifest requires and declares, forbids every
 * other capability, and ends with a comment that lists what it does not restrict.
 * @param manifest null = the module has none, and so requires nothing
 */
export function compositionPolicyFor(manifest: Manifest | null): string {
  const known = manifest ?? EMPTY_MANIFEST;
  // The author of this step chooses both the module and its credentials, so "*" is safe to permit.
  // It is not safe in a tenant hook, where the tenant chooses the module.
  const takesAny = known.requires.credentials.includes(ANY_CREDENTIAL);
  return [
    ...grantRules(known),
    ...(takesAny ? [ANY_CREDENTIAL_RULE] : []),
    ...resourceRules(known),
    forbidRules(known, takesAny ? "credentials" : undefined).join(""),
    unrestrictedComment(known),
  ]
    .filter((text) => text !== "")
    .join("\n");
}

/**
 * The compositionPolicy for a tenant hook. The restricted profile denies every other change. If the
 * manifest declares no kind, ConfigMaps are permitted, as in the cookbook.
 * @param repository the repository from which tenants may choose modules
 */
export function hookPolicyFor(
  manifest: Manifest | null,
  repository: string,
): string {
  const known = manifest ?? EMPTY_MANIFEST;
  const { composes, resources } = known.declares;
  const composed =
    composes.length > 0
      ? composes
      : [{ kind: "core/ConfigMap", changes: ["add"] }];
  return [
    permitRule("pullModule", `Repository::${JSON.stringify(repository)}`),
    ...composed.map(({ kind, changes }) => {
      const group = kind.slice(0, kind.indexOf("/"));
      const apiVersion = group === "core" ? "v1" : `${group}/v1`;
      const rule = kindRule(
        "composeResource",
        kind,
        `${changeCondition(changes)} && context.apiVersion == "${apiVersion}"${HOOK_KEYS}`,
      );
      // A manifest declares no API version, so v1 is a guess outside the core group.
      return group === "core"
        ? rule
        : `// Set the version that your cluster serves.\n${rule}`;
    }),
    ...resources.map(({ kind, by }) =>
      kindRule(
        "requireResource",
        kind,
        `(${matchCondition(by)})\n       && context has namespace && context.namespace == principal.namespace`,
      ),
    ),
    ...grantRules(known),
    forbidRules(known).join(""),
  ]
    .filter((text) => text !== "")
    .join("\n");
}

/** Permits the declared resources. Once any rule names the action, all other kinds are refused. */
function resourceRules({
  declares: { composes, resources },
}: Manifest): readonly string[] {
  return [
    ...composes.map(({ kind, changes }) =>
      kindRule("composeResource", kind, changeCondition(changes)),
    ),
    ...resources.map(({ kind, by }) =>
      kindRule("requireResource", kind, matchCondition(by)),
    ),
  ];
}

function changeCondition(changes: readonly string[]): string {
  const words = changes.map((change) => JSON.stringify(change)).join(", ");
  return `[${words}].contains(context.change)`;
}

function matchCondition(by: readonly string[]): string {
  return by.map((way) => `context has ${way}`).join(" || ");
}

/** `kind` needs no escaping, because manifest validation allows no quote or backslash in it. */
function kindRule(action: string, kind: string, condition: string): string {
  return permitRule(action, `Kind::"${kind}"`, `when { ${condition} }`);
}

function unrestrictedComment({
  declares: { composes, resources },
}: Manifest): string {
  const items = [
    ...(composes.length === 0
      ? ["composed resources (composeResource): the manifest lists none"]
      : []),
    ...(resources.length === 0
      ? ["required resources (requireResource): the manifest lists none"]
      : []),
    "the namespaces and names of objects",
    "conditions (setCondition)",
    "the pipeline context (setContext)",
  ];
  return `// Not restricted by this policy:\n${items.map((item) => `// - ${item}\n`).join("")}`;
}
