abi: 2
name: database
description: Composes a PostgreSQL database on Amazon RDS
composes:
  - kind: platform.example.org/Database
  - kind: ec2.aws.m.upbound.io/SecurityGroup
  - kind: ec2.aws.m.upbound.io/SecurityGroupIngressRule
  - kind: rds.aws.m.upbound.io/SubnetGroup
  - kind: rds.aws.m.upbound.io/ParameterGroup
  - kind: rds.aws.m.upbound.io/Instance
  - kind: protection.crossplane.io/Usage
  - kind: core/Secret
