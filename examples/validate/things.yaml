# Invalid on purpose: the first step names a missing file, and the second has two errors.
apiVersion: apiextensions.crossplane.io/v1
kind: Composition
metadata: { name: things }
spec:
  compositeTypeRef: { apiVersion: example.org/v1, kind: XThing }
  mode: Pipeline
  pipeline:
    - step: greet
      functionRef: { name: function-wasm }
      input:
        apiVersion: wasm.fn.crossplane.io/v1
        kind: Input
        module: { type: Path, path: greeter.wasm }
    - step: label
      functionRef: { name: function-wasm }
      input:
        apiVersion: wasm.fn.crossplane.io/v1
        kind: Input
        module: { type: Path, pth: labels.wasm }
        limits: { memory: 1Gi }
