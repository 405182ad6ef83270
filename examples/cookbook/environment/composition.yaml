apiVersion: apiextensions.crossplane.io/v1
kind: Composition
metadata: { name: app-with-environment }
spec:
  compositeTypeRef: { apiVersion: example.crossplane.io/v1, kind: App }
  mode: Pipeline
  pipeline:
    - step: environment
      functionRef: { name: function-environment-configs }
      input:
        apiVersion: environmentconfigs.fn.crossplane.io/v1beta1
        kind: Input
        spec:
          environmentConfigs:
            - type: Selector
              selector:
                matchLabels: [{ key: stage, valueFromFieldPath: spec.stage }]
    - step: settings
      functionRef: { name: function-wasm }
      input:
        apiVersion: wasm.fn.crossplane.io/v1
        kind: Input
        module: { type: Path, path: recipe.wasm }
