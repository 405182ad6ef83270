/**
 * The types that `npm run models` generates from xrd.yaml and crds/. Only types are imported, so the
 * module contains none of the generated code.
 */
export type { ISecret as Secret } from "kubernetes-models/v1/Secret";

export type { ISecurityGroup as SecurityGroup } from "../gen/ec2.aws.m.upbound.io/v1beta1/SecurityGroup.ts";
export type { ISecurityGroupIngressRule as SecurityGroupIngressRule } from "../gen/ec2.aws.m.upbound.io/v1beta1/SecurityGroupIngressRule.ts";
export type { IDatabase as Database } from "../gen/platform.example.org/v1alpha1/Database.ts";
export type { IUsage as Usage } from "../gen/protection.crossplane.io/v1beta1/Usage.ts";
export type { IInstance as Instance } from "../gen/rds.aws.m.upbound.io/v1beta1/Instance.ts";
export type { IParameterGroup as ParameterGroup } from "../gen/rds.aws.m.upbound.io/v1beta1/ParameterGroup.ts";
export type { ISubnetGroup as SubnetGroup } from "../gen/rds.aws.m.upbound.io/v1beta1/SubnetGroup.ts";
