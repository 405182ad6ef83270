import {
  ANY_CREDENTIAL,
  type ModuleManifest,
} from "../../../admission/index.js";
import { permitRule } from "./permit-rule.js";

type Requires = ModuleManifest["requires"];

/**
 * Cedar rules that permit exactly what a manifest requires. They are valid in both the operator
 * policy and a compositionPolicy. A rule cannot name the module, because the Cedar principal is the
 * XR.
 */
export function grantRules({
  requires,
}: Pick<ModuleManifest, "requires">): readonly string[] {
  return Object.values(rulesFor).flatMap((rules) => rules(requires));
}

/**
 * The rules that the operator policy needs for a module, or null. It has no resource rules, because
 * they would restrict all other modules too.
 */
export function operatorPolicyFor(
  manifest: ModuleManifest | null,
): string | null {
  if (manifest === null) return null;
  const rules = [...grantRules(manifest)];
  // Emit only a hint: an operator rule for every credential would apply to every module.
  if (manifest.requires.credentials.includes(ANY_CREDENTIAL))
    rules.push(
      "// Permit spendCredential for each step credential that the module should receive.\n",
    );
  return rules.length === 0 ? null : rules.join("\n");
}

/**
 * Cedar rules that forbid each capability that a manifest does not require. A compositionPolicy
 * restricts only the actions that it names, so without these rules a later module version could add
 * any such capability. The rules are not meant for the operator policy, which denies by default and
 * applies to every module.
 */
export function forbidRules(
  { requires }: Pick<ModuleManifest, "requires">,
  except?: keyof Requires,
): readonly string[] {
  return (Object.keys(rulesFor) as (keyof Requires)[])
    .filter(
      (field) => field !== except && rulesFor[field](requires).length === 0,
    )
    .map((field) => FORBID_RULES[field]);
}

/** The distinct step credentials that a module's request must carry. */
export function requiredCredentials({
  requires,
}: Pick<ModuleManifest, "requires">): readonly string[] {
  const { credentials, env } = requires;
  const ofEnv = env.map(({ credential }) => credential);
  const named = credentials.filter((name) => name !== ANY_CREDENTIAL);
  return [...new Set([...ofEnv, ...named])];
}

/**
 * The permit rules for each capability. Credentials that are used through `env` share the
 * `credentials` rules.
 */
const rulesFor = {
  privateTmp: ({ privateTmp }: Requires) =>
    privateTmp ? [permitRule("usePrivateTmp", 'Capability::"privateTmp"')] : [],

  egress: ({ egress }: Requires) =>
    egress.map(({ host, methods, pathPrefix, port, scheme }) =>
      permitRule(
        "grantEgress",
        `HostPattern::${literal(host)}`,
        `when { ${setOf(methods)}.contains(context.method) && context.path == ${literal(pathPrefix)}
       && context.scheme == ${literal(scheme)} && context.port == ${port} }`,
      ),
    ),

  env: ({ env }: Requires) =>
    env.length === 0
      ? []
      : [
          permitRule(
            "setEnv",
            'Capability::"env"',
            `when { ${setOf(env.map(({ name }) => name))}.containsAll(context.keys) }`,
          ),
        ],

  // Exclude use as a pull credential, for which the Cedar context has a `repository`.
  credentials: (requires: Requires) =>
    requiredCredentials({ requires }).map((name) =>
      permitRule(
        "spendCredential",
        `Credential::${literal(name)}`,
        "unless { context has repository }",
      ),
    ),
} satisfies Record<keyof Requires, (requires: Requires) => string[]>;

const FORBID_RULES: Readonly<Record<keyof Requires, string>> = {
  privateTmp: forbidRule("usePrivateTmp"),
  egress: forbidRule("grantEgress"),
  env: forbidRule("setEnv"),
  // A pull credential is not a capability of the module.
  credentials: forbidRule(
    "spendCredential",
    "\nunless { context has repository }",
  ),
};

function forbidRule(action: string, condition = ""): string {
  return `forbid (principal, action == Action::"${action}", resource)${condition};\n`;
}

function setOf(texts: readonly string[]): string {
  return `[${texts.map(literal).join(", ")}]`;
}

/**
 * A Cedar string literal. Manifest strings contain no character that Cedar and JSON escape
 * differently.
 */
function literal(text: string): string {
  return JSON.stringify(text);
}

/** Whether a module gets a step's credential, whole or as a variable. */
export function receivesCredential(
  manifest: ModuleManifest | null,
  name: string,
): boolean {
  const { credentials = [], env = [] } = manifest?.requires ?? {};
  return (
    credentials.includes(name) ||
    credentials.includes(ANY_CREDENTIAL) ||
    env.some(({ credential }) => credential === name)
  );
}
