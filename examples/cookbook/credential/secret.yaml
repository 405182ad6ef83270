apiVersion: v1
kind: Secret
metadata: { name: cmdb, namespace: crossplane-system }
stringData: { token: example-token }
