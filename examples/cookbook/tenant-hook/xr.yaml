apiVersion: example.crossplane.io/v1
kind: App
metadata: { name: shop, namespace: team-a }
spec:
  hook:
    ref: ghcr.io/acme/hooks/settings:v1@sha256:…
