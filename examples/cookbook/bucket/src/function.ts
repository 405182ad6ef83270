import * as sdk from "@crossplane-org/function-sdk-typescript";

import { getComposite, readiness } from "./helpers.ts";

export const compose: sdk.ComposeFunction = (request, response) => {
  const spec = getComposite(request).object("spec");
  const bucket = {
    apiVersion: "s3.aws.m.upbound.io/v1beta1",
    kind: "Bucket",
    metadata: { labels: { tier: "storage" } },
    spec: { forProvider: { region: spec.string("region", "eu-west-1") } },
  };
  const ready = readiness(request, "bucket");
  response.desired.resources["bucket"] = sdk.fromObject(bucket, {}, ready);
  return response;
};
