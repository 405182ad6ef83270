/**
 * A JSON Schema for the parts of a DeploymentRuntimeConfig that the chart uses. It is derived from
 * Crossplane's CRD, whose `deploymentTemplate.spec` is that of an apps/v1 Deployment.
 */
export const deploymentRuntimeConfigSchema = object(
  {
    apiVersion: { const: "pkg.crossplane.io/v1beta1" },
    kind: { const: "DeploymentRuntimeConfig" },
    metadata: object(
      { name: { type: "string" }, labels: strings(), annotations: strings() },
      ["name"],
    ),
    spec: object({
      deploymentTemplate: object({
        metadata: metadata(),
        spec: object(
          {
            replicas: { type: "integer", minimum: 0 },
            revisionHistoryLimit: { type: "integer", minimum: 0 },
            selector: object({
              matchLabels: strings(),
              matchExpressions: { type: "array" },
            }),
            strategy: { type: "object" },
            template: object({ metadata: metadata(), spec: podSpec() }),
          },
          ["selector", "template"],
        ),
      }),
      serviceTemplate: object({ metadata: metadata() }),
      serviceAccountTemplate: object({ metadata: metadata() }),
    }),
  },
  ["apiVersion", "kind", "metadata"],
);

function podSpec() {
  return object(
    {
      initContainers: { type: "array", items: container() },
      containers: { type: "array", items: container() },
      serviceAccountName: { type: "string" },
      volumes: { type: "array", items: volume() },
      automountServiceAccountToken: { type: "boolean" },
      securityContext: object({
        ...identity(),
        fsGroup: { type: "integer" },
        seccompProfile: seccompProfile(),
      }),
      nodeSelector: strings(),
      tolerations: { type: "array" },
      affinity: { type: "object" },
      hostAliases: { type: "array" },
      dnsConfig: { type: "object" },
      priorityClassName: { type: "string" },
      runtimeClassName: { type: "string", minLength: 1 },
      topologySpreadConstraints: {
        type: "array",
        items: object(
          {
            maxSkew: { type: "integer", minimum: 1 },
            topologyKey: { type: "string" },
            whenUnsatisfiable: { enum: ["DoNotSchedule", "ScheduleAnyway"] },
            labelSelector: { type: "object" },
            matchLabelKeys: { type: "array", items: { type: "string" } },
          },
          ["maxSkew", "topologyKey", "whenUnsatisfiable"],
        ),
      },
      terminationGracePeriodSeconds: { type: "integer" },
    },
    ["containers"],
  );
}

function container() {
  const probe = object({
    httpGet: object(
      {
        path: { type: "string" },
        port: { type: ["integer", "string"] },
        scheme: { enum: ["HTTP", "HTTPS"] },
      },
      ["port"],
    ),
    initialDelaySeconds: { type: "integer" },
    periodSeconds: { type: "integer" },
    timeoutSeconds: { type: "integer" },
    failureThreshold: { type: "integer" },
  });
  return object(
    {
      name: { type: "string" },
      image: { type: "string" },
      command: { type: "array", items: { type: "string" } },
      args: { type: "array", items: { type: "string" } },
      env: {
        type: "array",
        items: object(
          {
            name: { type: "string" },
            value: { type: "string" },
            valueFrom: object({
              fieldRef: object({ fieldPath: { type: "string" } }, [
                "fieldPath",
              ]),
            }),
          },
          ["name"],
        ),
      },
      readinessProbe: probe,
      livenessProbe: probe,
      startupProbe: probe,
      resizePolicy: {
        type: "array",
        items: object(
          {
            resourceName: { type: "string" },
            restartPolicy: { type: "string" },
          },
          ["resourceName", "restartPolicy"],
        ),
      },
      resources: object({ requests: quantities(), limits: quantities() }),
      securityContext: object({
        ...identity(),
        allowPrivilegeEscalation: { type: "boolean" },
        privileged: { type: "boolean" },
        readOnlyRootFilesystem: { type: "boolean" },
        capabilities: object({
          add: { type: "array", items: { type: "string" } },
          drop: { type: "array", items: { type: "string" } },
        }),
        seccompProfile: seccompProfile(),
      }),
      volumeMounts: {
        type: "array",
        items: object(
          {
            name: { type: "string" },
            mountPath: { type: "string" },
            readOnly: { type: "boolean" },
            subPath: { type: "string" },
          },
          ["name", "mountPath"],
        ),
      },
    },
    ["name"],
  );
}

function volume() {
  return object(
    {
      name: { type: "string" },
      emptyDir: object({ sizeLimit: quantity(), medium: { type: "string" } }),
      configMap: object({
        name: { type: "string" },
        optional: { type: "boolean" },
      }),
      secret: object({
        secretName: { type: "string" },
        defaultMode: { type: "integer" },
        optional: { type: "boolean" },
      }),
      persistentVolumeClaim: object({ claimName: { type: "string" } }),
    },
    ["name"],
  );
}

function identity() {
  return {
    runAsNonRoot: { type: "boolean" },
    runAsUser: { type: "integer" },
    runAsGroup: { type: "integer" },
  };
}

function seccompProfile() {
  return object({ type: { enum: ["RuntimeDefault", "Unconfined"] } }, ["type"]);
}

function metadata() {
  return object({ labels: strings(), annotations: strings() });
}

function strings() {
  return { type: "object", additionalProperties: { type: "string" } };
}

function quantities() {
  return { type: "object", additionalProperties: quantity() };
}

function quantity() {
  return {
    type: ["integer", "string"],
    pattern: "^[0-9]+(\\.[0-9]+)?(m|[kMGTP]i?)?$",
  };
}

function object(properties: object, required: readonly string[] = []) {
  return {
    type: "object",
    properties,
    required,
    additionalProperties: false,
  };
}
