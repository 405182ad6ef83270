apiVersion: example.crossplane.io/v1
kind: App
metadata: { name: shop, namespace: team-a }
spec:
  module:
    ref: ghcr.io/acme/team-a/app:v1@sha256:…
