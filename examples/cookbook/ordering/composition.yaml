apiVersion: apiextensions.crossplane.io/v1
kind: Composition
metadata: { name: app-in-order }
spec:
  compositeTypeRef: { apiVersion: example.crossplane.io/v1, kind: App }
  mode: Pipeline
  pipeline:
    - step: database
      functionRef: { name: function-wasm }
      input:
        apiVersion: wasm.fn.crossplane.io/v1
        kind: Input
        module: { type: Path, path: recipe.wasm }
