import type * as sdk from "@crossplane-org/function-sdk-typescript";

import { getComposite, getConfig } from "./helpers.ts";

export const compose: sdk.ComposeFunction = (request, response) => {
  const labels = {
    ...getConfig(request).strings("labels"),
    "cost-center": getComposite(request).object("spec").string("costCenter"),
  };
  for (const desired of Object.values(response.desired.resources)) {
    const metadata = ((desired.resource ??= {})["metadata"] ??= {});
    metadata.labels = { ...metadata.labels, ...labels };
  }
  return response;
};
