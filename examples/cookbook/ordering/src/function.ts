import * as sdk from "@crossplane-org/function-sdk-typescript";

import { getComposite, readiness } from "./helpers.ts";

const apiVersion = "rds.aws.m.upbound.io/v1beta1";
const region = "eu-west-1";
const sameXr = { matchControllerRef: true };

export const compose: sdk.ComposeFunction = (request, response) => {
  const add = (name: string, resource: Record<string, unknown>) => {
    const ready = readiness(request, name);
    response.desired.resources[name] = sdk.fromObject(resource, {}, ready);
  };
  const subnetIds = getComposite(request).object("spec").list("subnetIds");
  add("subnets", {
    apiVersion,
    kind: "SubnetGroup",
    spec: { forProvider: { region, subnetIds } },
  });

  // Wait only before the first creation. Omitting a database that exists would delete it.
  const exists = request.observed?.resources["database"] !== undefined;
  const mayCreate = readiness(request, "subnets") === sdk.Ready.READY_TRUE;
  if (!exists && !mayCreate) return response;

  const forProvider = {
    region,
    instanceClass: "db.t4g.small",
    dbSubnetGroupNameSelector: sameXr,
  };
  add("database", { apiVersion, kind: "Instance", spec: { forProvider } });
  add("database-uses-subnets", {
    apiVersion: "protection.crossplane.io/v1beta1",
    kind: "Usage",
    spec: {
      of: { apiVersion, kind: "SubnetGroup", resourceSelector: sameXr },
      by: { apiVersion, kind: "Instance", resourceSelector: sameXr },
      replayDeletion: true,
    },
  });
  return response;
};
