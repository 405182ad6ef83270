# Generated from charts/function-wasm by `npm run examples`. See docs/install.md.
apiVersion: pkg.crossplane.io/v1
kind: Function
metadata:
  name: "function-wasm"
spec:
  package: "registry.example.org/function-wasm:v0.1.0"
  runtimeConfigRef:
    apiVersion: pkg.crossplane.io/v1beta1
    kind: DeploymentRuntimeConfig
    name: "function-wasm"
