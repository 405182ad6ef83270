# yaml-language-server: $schema=../../../package/schemas/composition.json
apiVersion: apiextensions.crossplane.io/v1
kind: Composition
metadata:
  name: greeting
spec:
  compositeTypeRef:
    apiVersion: example.crossplane.io/v1
    kind: Greeting
  mode: Pipeline
  pipeline:
    - step: greet
      functionRef:
        name: function-wasm
      input:
        apiVersion: wasm.fn.crossplane.io/v1
        kind: Input
        module:
          # Files below --module-dir. For a cluster, publish the module with `function-wasm module push` and use the
          # step that `function-wasm module step` prints.
          type: Path
          path: greeter.wasm
          manifestPath: wasmfn.yaml
        config:
          greeting: hello
          labels:
            team: platform
