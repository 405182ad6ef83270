apiVersion: example.crossplane.io/v1
kind: App
metadata: { name: shop, namespace: team-a }
spec: { costCenter: "4711" }
