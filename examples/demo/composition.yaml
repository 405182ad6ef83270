# yaml-language-server: $schema=../../package/schemas/composition.json
# The Composition author's part: where an XR's module may come from, and what it may compose.
apiVersion: apiextensions.crossplane.io/v1
kind: Composition
metadata: { name: greeting }
spec:
  compositeTypeRef: { apiVersion: example.crossplane.io/v1, kind: Greeting }
  mode: Pipeline
  pipeline:
    - step: greet
      functionRef: { name: function-wasm }
      input:
        apiVersion: wasm.fn.crossplane.io/v1
        kind: Input
        module: { type: OCI, from: spec.module } # the XR has { ref: "…/greeter:v1@sha256:…" }
        profile: restricted # the response may have only what the policy permits
        namePrefix: greeting # with claims, add it to the chart's admissionPolicy.namePrefixes
        compositionPolicy: |
          permit (principal, action == Action::"pullModule",
                  resource in Repository::"registry.example.org/acme");
          permit (principal, action == Action::"composeResource",
                  resource == Kind::"core/ConfigMap")
          when { context.change == "add" && context.apiVersion == "v1"
                 && ["app.kubernetes.io/managed-by"].containsAll(context.labelKeys)
                 && context.annotationKeys.isEmpty() };
