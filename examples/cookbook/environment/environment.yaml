apiVersion: apiextensions.crossplane.io/v1beta1
kind: EnvironmentConfig
metadata: { name: production, labels: { stage: production } }
data: { domain: example.com }
