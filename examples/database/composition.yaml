# For previews. The release workflow writes deploy/composition.yaml, in which `module` is the published module.
apiVersion: apiextensions.crossplane.io/v1
kind: Composition
metadata:
  name: database
spec:
  compositeTypeRef:
    apiVersion: platform.example.org/v1alpha1
    kind: Database
  mode: Pipeline
  pipeline:
    - step: database
      functionRef:
        name: function-wasm
      input:
        apiVersion: wasm.fn.crossplane.io/v1
        kind: Input
        module: { type: Path, path: database.wasm, manifestPath: wasmfn.yaml }
