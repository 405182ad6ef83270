apiVersion: apiextensions.crossplane.io/v1
kind: Composition
metadata: { name: app-with-lookup }
spec:
  compositeTypeRef: { apiVersion: example.crossplane.io/v1, kind: App }
  mode: Pipeline
  pipeline:
    - step: lookup
      functionRef: { name: function-wasm }
      credentials:
        - name: cmdb
          source: Secret
          secretRef: { namespace: crossplane-system, name: cmdb }
      input:
        apiVersion: wasm.fn.crossplane.io/v1
        kind: Input
        module: { type: Path, path: recipe.wasm, manifestPath: wasmfn.yaml }
        config: { url: "http://127.0.0.1:8080" }
