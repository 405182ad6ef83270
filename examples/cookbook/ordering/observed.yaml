apiVersion: rds.aws.m.upbound.io/v1beta1
kind: SubnetGroup
metadata:
  name: shop-subnets
  namespace: team-a
  annotations: { crossplane.io/composition-resource-name: subnets }
status:
  conditions: [{ type: Ready, status: "False" }]
