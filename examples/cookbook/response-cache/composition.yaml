apiVersion: apiextensions.crossplane.io/v1
kind: Composition
metadata: { name: app-cached }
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
        responseCache: { maxAge: 1h }
