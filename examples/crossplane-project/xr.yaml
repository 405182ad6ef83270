apiVersion: platform.example.org/v1alpha1
kind: Storage
metadata:
  name: logs
  namespace: default
spec:
  region: eu-west-1
