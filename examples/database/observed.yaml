# The resources of xr.yaml in a cluster, reduced to the fields that previews read. The password is not real.
apiVersion: rds.aws.m.upbound.io/v1beta1
kind: Instance
metadata:
  name: orders-5e8c03a94c78
  namespace: team-a
  annotations:
    crossplane.io/composition-resource-name: instance
  labels: { crossplane.io/composite: orders }
spec:
  writeConnectionSecretToRef: { name: orders-rds }
status:
  conditions: [{ type: Ready, status: "True" }]
  atProvider: { address: orders.rds.example.org, engineVersionActual: "17.4" }
---
apiVersion: v1
kind: Secret
metadata:
  name: orders-rds
  namespace: team-a
type: connection.crossplane.io/v1alpha1
data:
  host: b3JkZXJzLnJkcy5leGFtcGxlLm9yZw==
  port: NTQzMg==
  username: YXBw
  password: ZXhhbXBsZQ==
---
apiVersion: v1
kind: Secret
metadata:
  name: orders-connection
  namespace: team-a
  annotations:
    crossplane.io/composition-resource-name: connection
  labels: { crossplane.io/composite: orders }
type: connection.crossplane.io/v1alpha1
data:
  host: b3JkZXJzLnJkcy5leGFtcGxlLm9yZw==
  port: NTQzMg==
  username: YXBw
  password: ZXhhbXBsZQ==
  url: cG9zdGdyZXNxbDovL2FwcDpleGFtcGxlQG9yZGVycy5yZHMuZXhhbXBsZS5vcmc6NTQzMi9hcHA/c3NsbW9kZT1yZXF1aXJl
---
apiVersion: ec2.aws.m.upbound.io/v1beta1
kind: SecurityGroup
metadata:
  name: orders-ec72f4c300e6
  namespace: team-a
  annotations:
    crossplane.io/composition-resource-name: security-group
  labels: { crossplane.io/composite: orders }
status:
  conditions: [{ type: Ready, status: "True" }]
---
apiVersion: ec2.aws.m.upbound.io/v1beta1
kind: SecurityGroupIngressRule
metadata:
  name: orders-1ae6ccd2a9b7
  namespace: team-a
  annotations:
    crossplane.io/composition-resource-name: ingress-10.0.0.0-20
  labels: { crossplane.io/composite: orders }
status:
  conditions: [{ type: Ready, status: "True" }]
---
apiVersion: ec2.aws.m.upbound.io/v1beta1
kind: SecurityGroupIngressRule
metadata:
  name: orders-a3eb6019c8d0
  namespace: team-a
  annotations:
    crossplane.io/composition-resource-name: ingress-10.0.16.0-20
  labels: { crossplane.io/composite: orders }
status:
  conditions: [{ type: Ready, status: "True" }]
---
apiVersion: rds.aws.m.upbound.io/v1beta1
kind: SubnetGroup
metadata:
  name: orders-1c7494ac6e95
  namespace: team-a
  annotations:
    crossplane.io/composition-resource-name: subnet-group
  labels: { crossplane.io/composite: orders }
status:
  conditions: [{ type: Ready, status: "True" }]
---
apiVersion: rds.aws.m.upbound.io/v1beta1
kind: ParameterGroup
metadata:
  name: orders-2dd25bcfb582
  namespace: team-a
  annotations:
    crossplane.io/composition-resource-name: parameter-group
  labels: { crossplane.io/composite: orders }
status:
  conditions: [{ type: Ready, status: "True" }]
---
apiVersion: protection.crossplane.io/v1beta1
kind: Usage
metadata:
  name: orders-79d83100b68f
  namespace: team-a
  annotations:
    crossplane.io/composition-resource-name: security-group-usage
  labels: { crossplane.io/composite: orders }
status:
  conditions: [{ type: Ready, status: "True" }]
---
apiVersion: protection.crossplane.io/v1beta1
kind: Usage
metadata:
  name: orders-9e6db09b8d8d
  namespace: team-a
  annotations:
    crossplane.io/composition-resource-name: subnet-group-usage
  labels: { crossplane.io/composite: orders }
status:
  conditions: [{ type: Ready, status: "True" }]
---
apiVersion: protection.crossplane.io/v1beta1
kind: Usage
metadata:
  name: orders-c57b68333a7e
  namespace: team-a
  annotations:
    crossplane.io/composition-resource-name: parameter-group-usage
  labels: { crossplane.io/composite: orders }
status:
  conditions: [{ type: Ready, status: "True" }]
