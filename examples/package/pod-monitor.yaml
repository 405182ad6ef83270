# Generated from charts/function-wasm by `npm run examples`. See docs/install.md.
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: "function-wasm"
  namespace: "crossplane-system"
spec:
  selector:
    matchLabels:
      pkg.crossplane.io/function: "function-wasm"
  podMetricsEndpoints:
    # Crossplane names the port.
    - port: metrics
