import { quoted } from "../../common/errors.js";
import { actions, type AuthorizationRequest } from "../cedar/actions.js";
import { ANY_CREDENTIAL, type Requirements } from "../manifest/manifest.js";

/** One capability that a manifest requires, with the text for its refusal. */
export interface Requirement {
  readonly request: AuthorizationRequest;
  /** The refusal text that follows `module <type> <location> requires `. */
  readonly description: string;
  /** The message parts used when the runtime has no operator policy. */
  readonly withoutPolicy: {
    readonly description: string;
    readonly purpose: string;
  };
  /** The refusal text that follows `does not permit`. */
  readonly refusalSuffix:
    "" | " (setEnv)" | " (spendCredential)" | " for this request";
}

/** Lists the authorization requests for a manifest's requirements, in evaluation order. */
export function requirementsOf(requires: Requirements): Requirement[] {
  return Object.values(buildersByField).flatMap((build) => build(requires));
}

/** The authorization request for a module to receive a step credential. */
export function spendCredentialRequest(credential: string) {
  return { action: "spendCredential", credential, repository: null } as const;
}

/** Builds the authorization requests for each field of `requires`, in evaluation order. */
const buildersByField = {
  privateTmp({ privateTmp }) {
    if (!privateTmp) return [];
    const description = actions.usePrivateTmp.describe();
    return [
      {
        request: { action: "usePrivateTmp" },
        description,
        withoutPolicy: {
          description,
          purpose: "sandbox capabilities",
        },
        refusalSuffix: " for this request",
      },
    ];
  },

  egress: ({ egress }) =>
    egress.flatMap((rule, at) =>
      rule.methods.map((method) => {
        const { host, scheme, port, pathPrefix: path } = rule;
        const action = "grantEgress";
        const request = { action, host, method, path, scheme, port } as const;
        return {
          request,
          description: actions.grantEgress.describe(
            request,
            `requires.egress.http[${at}]`,
          ),
          withoutPolicy: {
            description: "egress (requires.egress.http)",
            purpose: "egress (grantEgress)",
          },
          refusalSuffix: "",
        };
      }),
    ),

  /** One request for all variables, then one for each variable's credential. */
  env({ env }) {
    if (env.length === 0) return [];
    const keys = env.map(({ name }) => name);
    const request = { action: "setEnv", keys } as const;
    const description = actions.setEnv.describe(request);
    const withoutPolicy: Requirement["withoutPolicy"] = {
      description,
      purpose: "sandbox capabilities",
    };
    return [
      {
        request,
        description,
        withoutPolicy,
        refusalSuffix: " (setEnv)",
      },
      ...env.map(({ name, credential }): Requirement => ({
        request: spendCredentialRequest(credential),
        description: `env ${name} from credential ${quoted(credential)}`,
        withoutPolicy,
        refusalSuffix: " (spendCredential)",
      })),
    ];
  },

  credentials: ({ credentials }) =>
    credentials.flatMap((credential, at) => {
      if (credential === ANY_CREDENTIAL) return [];
      const request = spendCredentialRequest(credential);
      const description = actions.spendCredential.describe(
        request,
        `requires.credentials[${at}]`,
      );
      return {
        request,
        description,
        withoutPolicy: {
          description,
          purpose: "step credentials (spendCredential)",
        },
        refusalSuffix: "",
      };
    }),
} satisfies Record<
  keyof Requirements,
  (requires: Requirements) => Requirement[]
>;
