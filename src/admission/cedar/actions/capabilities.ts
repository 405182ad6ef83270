import { quoted } from "../../../common/errors.js";
import { bareEntity, hostEntity, repositoryEntity } from "../entities.js";
import { sentRequestEntity } from "../sent-request.js";
import {
  type ActionTable,
  exampleLocation,
  withContext,
} from "./definition.js";

/** The actions that grant the capabilities in a module manifest's `requires`. */
export const capabilityActionTable = {
  spendCredential: {
    principal: "Request",
    resource: "Credential",
    context: ({ repository }) => repository,
    layers: ["composition", "operator"],
    toCedar({ credential, repository: location }) {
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
    keyFields: ({ credential, repository }) => ({ credential, repository }),
    sampleRequests: [
      {
        action: "spendCredential",
        credential: "name",
        repository: exampleLocation,
      },
    ],
    describe: ({ credential }, field) =>
      `credential ${quoted(credential)} (${field})`,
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
    toCedar: () => withContext(bareEntity("Capability", "privateTmp"), {}),
    keyFields: () => ({}),
    sampleRequests: [{ action: "usePrivateTmp" }],
    describe: () => "a private /tmp (requires.filesystem.privateTmp)",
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
    toCedar: ({ keys }) =>
      withContext(bareEntity("Capability", "env"), { keys: [...keys] }),
    keyFields: ({ keys }) => ({ keys }),
    sampleRequests: [{ action: "setEnv", keys: ["NAME"] }],
    describe: ({ keys }) => `env [${keys.join(", ")}] (requires.env)`,
    // Each variable's credential has its own `spendCredential` request.
    authority: () => null,
  },

  grantEgress: {
    principal: "Request",
    resource: "HostPattern",
    context: "method: String, path: String, scheme: String, port: Long",
    layers: ["composition", "operator"],
    toCedar(request) {
      const { method, scheme, port, sent } = request;
      const { host, path } = sent ?? request;
      const context = { method, path, scheme, port };
      const parts = withContext(hostEntity(host), context);
      if (sent) parts?.entities.push(sentRequestEntity(request, sent));
      return parts;
    },
    keyFields: ({ host, method, path, scheme, port, sent }) => ({
      host,
      method,
      path,
      scheme,
      port,
      ...(sent && { sent }),
    }),
    sampleRequests: [
      {
        action: "grantEgress",
        host: "api.example.com",
        method: "GET",
        path: "/v1",
        scheme: "https",
        port: 443,
      },
    ],
    describe: ({ method, host }, field) =>
      `egress ${method} to host ${quoted(host, 255)} (${field})`,
    authority: ({ method, host }) => ({
      audience: host,
      scope: `egress.http:${method.toLowerCase()}`,
    }),
  },
} satisfies ActionTable<
  "spendCredential" | "usePrivateTmp" | "setEnv" | "grantEgress"
>;
