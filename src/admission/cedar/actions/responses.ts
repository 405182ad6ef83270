import { escaped, quoted } from "../../../common/errors.js";
import { type CedarContext, kindEntity, namedEntity } from "../entities.js";
import { type ActionTable, withContext } from "./definition.js";
import { identityAttributes } from "./requests.js";

/** The actions that are evaluated on a module's response. */
export const responseActionTable = {
  composeResource: {
    principal: "Request",
    resource: "Kind",
    context: ({ hasIdentity }) =>
      "change: String, name: String, target: String" +
      (hasIdentity
        ? ", objectName?: String, objectNamespace?: String, nameGenerated: Bool, apiVersion: String, labelKeys: Set<String>, annotationKeys: Set<String>"
        : ""),
    layers: ["composition", "operator"],
    toCedar(request) {
      const { kind, change, name, target } = request;
      const context: CedarContext = { change, name, target };
      for (const attribute of identityAttributes) {
        const value = request[attribute];
        if (value === undefined) continue;
        context[attribute] = typeof value === "object" ? [...value] : value;
      }
      return withContext(kindEntity(kind), context);
    },
    keyFields: (request) => ({
      kind: request.kind,
      change: request.change,
      name: request.name,
      target: request.target,
      objectName: request.objectName,
      objectNamespace: request.objectNamespace,
      nameGenerated: request.nameGenerated,
      apiVersion: request.apiVersion,
      labelKeys: request.labelKeys,
      annotationKeys: request.annotationKeys,
    }),
    sampleRequests: [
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
        labelKeys: ["team"],
        annotationKeys: [],
      },
    ],
    describe: ({ kind, name, change, target }) =>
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
    toCedar({ kind, name, labels, namespace }) {
      // Cedar's JSON format reserves keys that start with `__`, and they are not valid Kubernetes
      // labels.
      if (labels?.some(([key]) => key.startsWith("__")) === true) return null;
      return withContext(kindEntity(kind), {
        ...(name !== null && { name }),
        ...(labels !== null && { labels: Object.fromEntries(labels) }),
        ...(namespace !== null && { namespace }),
      });
    },
    keyFields: ({ kind, name, labels, namespace }) => ({
      kind,
      name,
      labels,
      namespace,
    }),
    sampleRequests: [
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
    describe({ kind, name, labels, namespace }, field) {
      const pairs = labels?.map(([key, value]) => `${key}=${value}`).join(",");
      return [
        escaped(kind, 512),
        ...(name === null ? [] : [quoted(name, 253)]),
        ...(pairs ? [`with labels ${escaped(pairs, 1000)}`] : []),
        ...(namespace === null
          ? []
          : [`in namespace ${quoted(namespace, 253)}`]),
        `(${field})`,
      ].join(" ");
    },
    authority: () => null,
  },

  setCondition: {
    principal: "Request",
    resource: "Condition",
    context: "status: String, target: String",
    layers: ["composition", "operator"],
    toCedar: ({ type, status, target }) =>
      withContext(namedEntity("Condition", "type", type), { status, target }),
    keyFields: ({ type, status, target }) => ({ type, status, target }),
    sampleRequests: [
      {
        action: "setCondition",
        type: "DatabaseReady",
        status: "True",
        target: "composite",
      },
    ],
    describe: ({ type, status }) =>
      `condition ${quoted(type, 316)} to ${status}`,
    authority: () => null,
  },

  setContext: {
    principal: "Request",
    resource: "ContextKey",
    context: "change: String",
    layers: ["composition", "operator"],
    toCedar: ({ key, change }) =>
      withContext(namedEntity("ContextKey", "key", key), { change }),
    keyFields: ({ key, change }) => ({ key, change }),
    sampleRequests: [
      { action: "setContext", key: "example.org/key", change: "add" },
    ],
    describe: ({ key, change }) =>
      `context key ${quoted(key, 316)} (${change})`,
    authority: () => null,
  },
} satisfies ActionTable<
  "composeResource" | "requireResource" | "setCondition" | "setContext"
>;
