apiVersion: apiextensions.crossplane.io/v1
kind: Composition
metadata: { name: app-of-a-team }
spec:
  compositeTypeRef: { apiVersion: example.crossplane.io/v1, kind: App }
  mode: Pipeline
  pipeline:
    - step: app
      functionRef: { name: function-wasm }
      input:
        apiVersion: wasm.fn.crossplane.io/v1
        kind: Input
        module: { type: OCI, from: spec.module }
        compositionPolicy: |
          permit (principal, action == Action::"pullModule",
                  resource in Repository::"ghcr.io/acme/team-a")
          when { principal.namespace == "team-a" };
          permit (principal, action == Action::"pullModule",
                  resource in Repository::"ghcr.io/acme/team-b")
          when { principal.namespace == "team-b" };
          permit (principal, action == Action::"composeResource", resource)
          when { resource in [Kind::"apps/Deployment", Kind::"core/Service", Kind::"core/ConfigMap"]
                 && context.apiVersion == (if resource in Group::"apps" then "apps/v1" else "v1")
                 && context has objectNamespace
                 && context.objectNamespace == principal.namespace };
          permit (principal, action == Action::"composeResource", resource)
          when { context.target == "composite" };
          permit (principal, action == Action::"requireResource",
                  resource == Kind::"core/ConfigMap")
          when { context has namespace && context.namespace == principal.namespace };
          forbid (principal, action in [Action::"setCondition", Action::"setContext"], resource);
