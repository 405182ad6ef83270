# Generated from charts/function-wasm by `npm run examples`. See docs/install.md.
# A new pod finds the ready replicas through this Service. The name of Crossplane's Service is not a stable interface.
apiVersion: v1
kind: Service
metadata:
  name: "function-wasm-peers"
  namespace: "crossplane-system"
spec:
  clusterIP: None
  selector:
    pkg.crossplane.io/function: function-wasm
  ports:
    - { name: peers, port: 9444, protocol: TCP, appProtocol: tcp }
