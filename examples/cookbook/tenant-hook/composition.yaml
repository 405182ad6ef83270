apiVersion: apiextensions.crossplane.io/v1
kind: Composition
metadata: { name: app-with-hook }
spec:
  compositeTypeRef: { apiVersion: example.crossplane.io/v1, kind: App }
  mode: Pipeline
  pipeline:
    - step: compose
      functionRef: { name: function-wasm }
      input:
        apiVersion: wasm.fn.crossplane.io/v1
        kind: Input
        module: { type: Path, path: platform/bucket.wasm }
    - step: hook
      functionRef: { name: function-wasm }
      input:
        apiVersion: wasm.fn.crossplane.io/v1
        kind: Input
        module: { type: OCI, from: spec.hook, allowEmpty: true }
        profile: restricted
        compositionPolicy: |
          permit (principal, action == Action::"pullModule",
                  resource in Repository::"ghcr.io/acme/hooks");
          permit (principal, action == Action::"composeResource",
                  resource == Kind::"core/ConfigMap")
          when { context.change == "add" && context.apiVersion == "v1"
                 && ["app.kubernetes.io/name", "app.kubernetes.io/component",
                     "app.kubernetes.io/managed-by"].containsAll(context.labelKeys)
                 && ["description"].containsAll(context.annotationKeys) };
