# Put the platform's steps before the hook. The XRD must declare spec.hook.
apiVersion: apiextensions.crossplane.io/v1
kind: Composition
metadata: { name: app }
spec:
  compositeTypeRef: { apiVersion: example.crossplane.io/v1, kind: App }
  mode: Pipeline
  pipeline:
    - step: hook
      functionRef: { name: function-wasm-tenants }
      input:
        apiVersion: wasm.fn.crossplane.io/v1
        kind: Input
        module: { type: OCI, from: spec.hook, allowEmpty: true }
        profile: restricted
        limits: { timeout: 2s, memory: 128Mi }
        compositionPolicy: |
          permit (principal, action == Action::"pullModule",
                  resource in Repository::"ghcr.io/acme/team-a")
          when { principal.namespace == "team-a" };
          permit (principal, action == Action::"pullModule",
                  resource in Repository::"ghcr.io/acme/team-b")
          when { principal.namespace == "team-b" };
          permit (principal, action == Action::"composeResource",
                  resource == Kind::"core/ConfigMap")
          when { context.change == "add" && context.apiVersion == "v1"
                 && ["team"].containsAll(context.labelKeys)
                 && context.annotationKeys.isEmpty() };
