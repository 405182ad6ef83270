apiVersion: example.crossplane.io/v1
kind: App
metadata: { name: shop, namespace: team-a }
spec:
  subnetIds: [subnet-0a1a1a1a, subnet-0b2b2b2b]
