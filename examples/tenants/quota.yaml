# Create one in each tenant's namespace.
apiVersion: v1
kind: ResourceQuota
metadata: { name: apps, namespace: team-a }
spec:
  hard:
    count/apps.example.crossplane.io: "20"
