apiVersion: platform.example.org/v1alpha1
kind: Database
metadata:
  name: orders
  namespace: team-a
spec:
  size: medium
  network:
    region: eu-west-1
    vpcId: vpc-0a1b2c3d
    subnetIds: [subnet-0a1a1a1a, subnet-0b2b2b2b]
  allowedCidrs: [10.0.0.0/20, 10.0.16.0/20]
