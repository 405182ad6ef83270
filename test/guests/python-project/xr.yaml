apiVersion: platform.example.org/v1
kind: App
metadata:
  name: shop
  namespace: default
  creationTimestamp: "2026-01-05T10:11:12Z"
spec:
  region: eu
  retentionDays: 30
